import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import { ControlService } from "@creel/shared/gen/moby/buildkit/v1/control.ts";
import { LLBBridgeService } from "@creel/shared/gen/moby/buildkit/v1/frontend/gateway.ts";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import type { ApiContext } from "../context.ts";
import { clientSocket } from "../http/client-socket.ts";
import { flushed } from "../http/hand-over.ts";
import { takeSocket } from "../http/hijack.ts";
import { proxy } from "../http/proxy.ts";
import { type RestTable, upgradeRequiredError } from "../http/rest-table.ts";
import { RAW_STREAM } from "../http/stream.ts";
import { toHttp2 } from "../http/upgrade.ts";
import { AwaitableMap } from "./awaitable-map.ts";
import { bridgeService } from "./bridge.ts";
import { type BuildkitContext, controlService } from "./control.ts";
import { Handlers } from "./grpc.ts";
import type { Job } from "./job.ts";
import { readSessionHeaders } from "./sessions.ts";
import { Solver } from "./solver.ts";
import type { BuildTargets } from "./targets.ts";

/** The same limit as BuildKit's. */
const MAX_MESSAGE = 16 << 20;

/**
 * BuildKit's API, with which docker build, buildx, bake and compose build images. Each `POST /grpc`
 * connection is handed to a gRPC server. On a `POST /session` connection the roles are reversed: the client
 * is the gRPC server, and the engine calls it.
 */
export function buildkitHandlers(rest: RestTable, context: ApiContext, targets: BuildTargets): void {
  const { sessions } = targets.local;
  const shared: BuildkitContext = {
    context,
    sessions,
    handlers: new Handlers(context.logger),
    jobs: new AwaitableMap<Job>(context.clock),
    solver: new Solver(sessions),
  };
  const server = new Server({
    "grpc.max_receive_message_length": MAX_MESSAGE,
    "grpc.max_send_message_length": MAX_MESSAGE,
  });
  server.addService(ControlService, controlService(shared));
  server.addService(LLBBridgeService, bridgeService(shared));
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  rest.cleanups.push(() => server.forceShutdown());

  rest.upgrade(
    "POST /grpc",
    "deploy:build",
    toHttp2(async () => async (client, head) => {
      // Node's HTTP/2 takes over the handle, and aborts the process if earlier writes are pending
      await flushed(client);
      if (client.destroyed) return;
      if (head.length > 0) client.unshift(head);
      // HTTP/1 servers allow half-open connections, which HTTP/2 would keep using
      client.once("end", () => client.destroy());
      // with TLS, Node takes the protocol from the handshake, which was before the upgrade
      if (client instanceof TLSSocket) client.alpnProtocol = "h2";
      injector.injectConnection(client);
    }),
  );
  rest.upgrade(
    "POST /session",
    { access: "deploy:build", changes: false },
    toHttp2(async ({ headers, socket }) => {
      const { engine, taken } = await (await targets.of(headers)).sessions.open({
        ...readSessionHeaders(headers),
        client: clientSocket(socket),
      });
      return (client, head) => (taken ? handOver(client, engine, head) : proxy(client, engine, { head }));
    }),
    async (request, reply) => {
      if (request.headers.upgrade !== "h2c") throw upgradeRequiredError(request, "h2c");
      const { engine } = await (await targets.of(request.headers)).sessions.open(
        readSessionHeaders(request.headers),
      );
      await proxy(takeSocket(reply, RAW_STREAM, "h2c"), engine, {});
    },
  );
}

/**
 * Hands a connection over to the engine, which has its own descriptor for it, and forwards the bytes already
 * read.
 */
async function handOver(client: Duplex, engine: Duplex, head: Buffer): Promise<void> {
  await flushed(client);
  const read = [head];
  for (let data = client.read(); data !== null; data = client.read()) read.push(data);
  client.destroy();
  // the socket closes when the session ends
  engine.end(Buffer.concat(read)).resume();
}
