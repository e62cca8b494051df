import { CreelError } from "@creel/shared";
import type { FastifyInstance, FastifyReply } from "fastify";
import type { ApiContext } from "../context.ts";
import { receiveArchive, sendArchive, withArchiveBodies } from "../http/archive.ts";
import { checkPath, flag, type Query, text, texts } from "../http/query.ts";
import { disconnectSignal } from "../http/stream.ts";
import { toDockerfileInstructions } from "../map/dockerfile-instructions.ts";
import { toPathStat } from "../map/path-stat.ts";
import { bodyOf } from "../schema/body.ts";
import { CreateContainerSchema } from "../schema/container.ts";
import { Type } from "../schema/type.ts";

const readConfig = bodyOf(
  Type.Object({
    ...CreateContainerSchema.fields,
    Shell: Type.Unsupported("the new image has the shell of the container's image"),
  }),
);
const COMMIT_TIMEOUT_MS = 30 * 60_000;
type WithId = { Params: { id: string }; Querystring: Query };

/** A container's files: changes, export, `docker cp` and commit. */
export function containerFileRoutes(app: FastifyInstance, context: ApiContext): void {
  const { containers } = context.engine;

  app.get<WithId>("/containers/:id/changes", async (request) => {
    const { changes } = await containers.changes({ id: request.params.id });
    return changes.length === 0 ? null : changes.map(({ path, kind }) => ({ Path: path, Kind: kind }));
  });

  app.get<WithId>("/containers/:id/export", (request, reply) =>
    sendArchive(reply, (options) => containers.export({ id: request.params.id }, options)),
  );

  const stat = async (path: { id: string; path: string }, reply: FastifyReply) => {
    if (path.path === "")
      throw new CreelError("invalid_parameter", { message: "missing required parameter: path" });
    reply.header("X-Docker-Container-Path-Stat", toPathStat(await containers.statPath(path)));
  };

  app.head<WithId>("/containers/:id/archive", async ({ params, query }, reply) => {
    await stat({ id: params.id, path: checkPath("path", text(query, "path")) }, reply);
    return reply.code(200).send();
  });

  app.get<WithId>("/containers/:id/archive", async ({ params, query }, reply) => {
    const path = { id: params.id, path: checkPath("path", text(query, "path")) };
    await stat(path, reply);
    await sendArchive(reply, (options) => containers.readArchive(path, options));
  });

  withArchiveBodies(app, (scope) => {
    scope.put<WithId>("/containers/:id/archive", async ({ params, query, raw }, reply) => {
      const progress = containers.writeArchive(
        {
          id: params.id,
          path: checkPath("path", text(query, "path")),
          keepKind: flag(query, "noOverwriteDirNonDir"),
          containerOwner: flag(query, "copyUIDGID"),
        },
        { signal: disconnectSignal(reply.raw) },
      );
      for await (const _line of receiveArchive(progress, raw));
      return reply.code(200).send();
    });
  });

  app.post<{ Querystring: Query }>("/commit", async ({ body, query }, reply) => {
    const instructions = body ? toDockerfileInstructions(readConfig(body)) : [];
    const request = {
      id: text(query, "container"),
      repo: text(query, "repo"),
      tag: text(query, "tag"),
      author: text(query, "author"),
      message: text(query, "comment"),
      changes: [...instructions, ...texts(query, "changes")],
      pause: text(query, "pause") === "" || flag(query, "pause"),
    };
    const { ref } = await containers.commit(request, { timeoutMs: COMMIT_TIMEOUT_MS });
    return reply.code(201).send({ Id: ref });
  });
}
