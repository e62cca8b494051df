import { CreelError } from "@creel/shared";
import type { Exec } from "@creel/shared/gen/engine/v1/container.ts";
import type { FastifyInstance } from "fastify";
import type { ApiContext } from "../context.ts";
import { forwardedRequests } from "../http/forwarded.ts";
import { headerRead } from "../http/header-read.ts";
import { type Hijack, serveHijack, takeSocket } from "../http/hijack.ts";
import { connectStreamSocket } from "../http/proxy.ts";
import { integer, type Query } from "../http/query.ts";
import { RAW_STREAM } from "../http/stream.ts";
import type { UpgradeRoutes } from "../http/upgrade.ts";
import { toCommand, toConsoleSize } from "../map/container-spec.ts";
import { bodyOf } from "../schema/body.ts";
import { ExecCreateSchema, ExecStartSchema } from "../schema/container.ts";
import type { Static } from "../schema/type.ts";

const readCreate = bodyOf(ExecCreateSchema);
const readStart = bodyOf(ExecStartSchema);
type WithId = { Params: { id: string }; Querystring: Query };

/**
 * Checks the exec instance, but starts it only after the response's headers are sent, as clients expect: if it cannot
 * start, they get its exit status by inspecting it.
 */
async function prepareExec(context: ApiContext, id: string, body: unknown): Promise<Hijack> {
  const start = readStart(body);
  const request = startRequest(id, start, false);
  const { containers } = context.engine;
  const exec = await containers.execInspect({ id });
  if (exec.running || exec.pid !== 0) {
    throw new CreelError("conflict", { message: `exec command ${id} is already running` });
  }
  return {
    raw: start.Tty ?? false,
    engineRaw: exec.spec?.tty ?? false,
    open: async () => connectStreamSocket((await containers.execStart(request)).socket),
  };
}

function startRequest(id: string, { ConsoleSize }: Static<typeof ExecStartSchema>, detach: boolean) {
  const { height, width } = toConsoleSize(ConsoleSize) ?? { height: 0, width: 0 };
  return { id, detach, height, width };
}

/** Whether there was no attempt to start it yet. */
const isNew = ({ pid, exitCode }: Exec) => pid === 0 && exitCode === 0;

export function execRoutes(app: FastifyInstance, context: ApiContext, upgrades: UpgradeRoutes): void {
  const { containers } = context.engine;
  const startUrl = "/exec/:id/start";
  upgrades.post(startUrl, async ({ id, readBody }) => prepareExec(context, id, await readBody()));

  app.post<WithId>("/containers/:id/exec", async (request, reply) => {
    const body = readCreate(request.body);
    const cmd = toCommand(body.Cmd) ?? [];
    if (cmd.length === 0) throw new CreelError("invalid_parameter", { message: "No exec command specified" });
    if (body.Privileged && forwardedRequests.has(request.raw)) {
      throw new CreelError("unsupported", {
        message: "privileged commands are only possible on the node of the container",
      });
    }
    const { id } = await containers.execCreate({
      containerId: request.params.id,
      cmd,
      env: body.Env ?? [],
      workingDir: body.WorkingDir ?? "",
      user: body.User ?? "",
      tty: body.Tty ?? false,
      stdin: body.AttachStdin ?? false,
      stdout: body.AttachStdout ?? false,
      stderr: body.AttachStderr ?? false,
      privileged: body.Privileged ?? false,
      detachKeys: body.DetachKeys ?? "",
      consoleSize: toConsoleSize(body.ConsoleSize),
    });
    return reply.code(201).send({ Id: id });
  });

  app.post<WithId>(startUrl, async (request, reply) => {
    const start = readStart(request.body);
    if (start.Detach) {
      await containers.execStart(startRequest(request.params.id, start, true));
      return reply.code(200).send();
    }
    const hijack = await prepareExec(context, request.params.id, request.body);
    await serveHijack(takeSocket(reply, RAW_STREAM), hijack, headerRead(context, reply.raw.req));
  });

  app.post<WithId>("/exec/:id/resize", async (request, reply) => {
    const { params, query } = request;
    await containers.execResize({
      id: params.id,
      height: integer(query, "h", 0),
      width: integer(query, "w", 0),
    });
    return reply.code(200).send();
  });

  app.get<WithId>("/exec/:id/json", async (request) => {
    const exec = await containers.execInspect({ id: request.params.id });
    const { spec } = exec;
    return {
      ID: exec.id,
      Running: exec.running,
      ExitCode: exec.running || isNew(exec) ? null : exec.exitCode,
      ProcessConfig: {
        tty: spec?.tty ?? false,
        entrypoint: spec?.cmd[0] ?? "",
        arguments: spec?.cmd.slice(1) ?? [],
        privileged: spec?.privileged ?? false,
        user: spec?.user || undefined,
      },
      OpenStdin: spec?.stdin ?? false,
      OpenStderr: spec?.stderr ?? false,
      OpenStdout: spec?.stdout ?? false,
      CanRemove: !exec.running,
      ContainerID: exec.containerId,
      DetachKeys: "",
      Pid: exec.pid,
    };
  });
}
