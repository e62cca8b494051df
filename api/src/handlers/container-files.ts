import { invalid } from "@creel/shared";
import { CreateContainerSchema } from "@creel/shared/api/container-config";

import type { FastifyReply } from "fastify";
import type { ApiContext } from "../context.ts";
import { admitTransfer, receiveArchive, sendArchive } from "../http/archive.ts";
import { checkPath, flag, type Query, text, texts } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal } from "../http/stream.ts";
import { committedConfig } from "../map/new-image-config.ts";
import { toPathStat } from "../map/path-stat.ts";
import { bodyOf } from "../schema/body.ts";
import { resolveComposeName, withComposeName } from "../stacks/compose-names.ts";

const readConfig = bodyOf(CreateContainerSchema);
const COMMIT_TIMEOUT_MS = 30 * 60_000;

/** A container's files: changes, export, `docker cp` and commit. */
export function containerFileHandlers(rest: RestTable, context: ApiContext): void {
  const { containers } = context.engine;

  rest.add("GET /containers/:id/changes", { access: "admin:container", forwarded: true }, async (request) => {
    const { changes } = await containers.changes({ id: request.params.id });
    return changes.length === 0 ? null : changes.map(({ path, kind }) => ({ Path: path, Kind: kind }));
  });

  rest.add("GET /containers/:id/export", "admin:container", (request, reply) =>
    sendArchive(context, reply, (options) => containers.export({ id: request.params.id }, options)),
  );

  /** Describes the path in a header, and returns it with the container that the name stands for. */
  const stat = (name: string, query: Query, reply: FastifyReply) => {
    const path = checkPath("path", text(query, "path"));
    if (path === "") throw invalid("missing required parameter: path");
    return withComposeName(context, name, async (id) => {
      // on a stopped container, this waits for the transfers before it
      using _ = admitTransfer();
      reply.header("X-Docker-Container-Path-Stat", toPathStat(await containers.statPath({ id, path })));
      return { id, path };
    });
  };

  rest.add(
    "HEAD /containers/:id/archive",
    { access: "admin:container", forwarded: true },
    async ({ params, query }, reply) => {
      await stat(params.id, query, reply);
      return reply.code(200).send();
    },
  );

  rest.add(
    "GET /containers/:id/archive",
    { access: "admin:container", forwarded: true },
    async ({ params, query }, reply) => {
      const path = await stat(params.id, query, reply);
      await sendArchive(context, reply, (options) => containers.readArchive(path, options));
    },
  );

  rest.add(
    "PUT /containers/:id/archive",
    { access: "admin:container", forwarded: true, streamsBody: true },
    async ({ params, query }, reply) => {
      const progress = containers.writeArchive(
        {
          id: await resolveComposeName(context, params.id),
          path: checkPath("path", text(query, "path")),
          keepKind: flag(query, "noOverwriteDirNonDir"),
          containerOwner: flag(query, "copyUIDGID"),
        },
        { signal: disconnectSignal(reply.raw) },
      );
      for await (const _line of receiveArchive(context, reply, progress));
      return reply.code(200).send();
    },
  );

  rest.add("POST /commit", "admin:image", async ({ body, query }, reply) => {
    const given = body ? readConfig(body) : {};
    const container = await containers.inspect({ id: text(query, "container") });
    const { configJson } = await context.engine.images.inspect({ ref: container.imageId });
    const request = {
      id: container.id,
      repo: text(query, "repo"),
      tag: text(query, "tag"),
      author: text(query, "author"),
      message: text(query, "comment"),
      config: committedConfig(configJson, container, given, texts(query, "changes")),
      pause: text(query, "pause") === "" || flag(query, "pause"),
    };
    const { ref } = await containers.commit(request, { timeoutMs: COMMIT_TIMEOUT_MS });
    reply.code(201);
    return { Id: ref };
  });
}
