import { CreelError } from "@creel/shared";
import type { FastifyInstance } from "fastify";
import type { ApiContext } from "../context.ts";
import { headerRead } from "../http/header-read.ts";
import { type Hijack, serveHijack, takeSocket } from "../http/hijack.ts";
import { connectStreamSocket } from "../http/proxy.ts";
import { flag, type Query, text } from "../http/query.ts";
import { RAW_STREAM } from "../http/stream.ts";
import type { UpgradeRoutes } from "../http/upgrade.ts";

type WithId = { Params: { id: string }; Querystring: Query };

export function attachRoutes(app: FastifyInstance, context: ApiContext, upgrades: UpgradeRoutes): void {
  const url = "/containers/:id/attach";
  upgrades.post(url, ({ id, query }) => attach(context, id, query));
  const socketUrl = `${url}/ws`;
  upgrades.webSocket(socketUrl, async ({ id, query }) => {
    const hijack = await attach(context, id, query);
    return { ...hijack, raw: true, engineRaw: hijack.raw };
  });
  app.get(socketUrl, () => {
    throw new CreelError("invalid_parameter", {
      message: "this is no WebSocket handshake: send the headers Connection: Upgrade and Upgrade: websocket",
    });
  });
  app.post<WithId>(url, async ({ params, query }, reply) => {
    const hijack = await attach(context, params.id, query);
    await serveHijack(takeSocket(reply, RAW_STREAM), hijack, headerRead(context, reply.raw.req));
  });
}

/** Attaches before the client gets its response, because the client starts the container right after it. */
async function attach(context: ApiContext, id: string, query: Query): Promise<Hijack> {
  const { socket, raw } = await context.engine.containers.attach({
    id,
    stdin: flag(query, "stdin"),
    stdout: flag(query, "stdout"),
    stderr: flag(query, "stderr"),
    logs: flag(query, "logs"),
    stream: flag(query, "stream"),
    detachKeys: text(query, "detachKeys"),
  });
  const engine = await connectStreamSocket(socket);
  return { raw, open: async () => engine };
}
