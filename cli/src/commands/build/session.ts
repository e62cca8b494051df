// The client's side of a BuildKit session: a gRPC server on a connection to the daemon, from which a build gets files, secrets and ssh agents.

import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import { connect } from "node:net";
import { duplexPair } from "node:stream";
import type { Client } from "../../rest/client.ts";
import type { Attachables } from "./attachables.ts";
import type { FileSync } from "./file-sync.ts";
import { bytesOf, type Call, type Fields, framed, messagesOf } from "./grpc.ts";

const PREFIX = "x-docker-expose-session-";
/** gRPC status codes. */
const [OK, NOT_FOUND, UNIMPLEMENTED, UNAVAILABLE] = [0, 5, 12, 14];
const SERVING = 1;
/** Writes wait for a flush only above this size, so that small files are batched. */
const MAX_BUFFERED = 1 << 20;

type SessionResources = Attachables & { sync?: FileSync | undefined };
/** Handles a call and returns its gRPC status code. */
type MethodHandler = (call: Call, resources: SessionResources) => Promise<number>;

/** The first field of a call's only request. */
async function readRequestId(requests: Call["requests"]): Promise<string> {
  return bytesOf((await requests.next()).value?.[1]).toString();
}

const METHODS: Record<string, MethodHandler> = {
  async "/grpc.health.v1.Health/Check"({ send }) {
    await send([{ 1: SERVING }]);
    return OK;
  },
  async "/moby.filesync.v1.FileSync/DiffCopy"(call, { sync }) {
    await sync?.serve(call);
    return sync ? OK : NOT_FOUND;
  },
  async "/moby.buildkit.secrets.v1.Secrets/GetSecret"({ requests, send }, { secrets }) {
    const secret = secrets.get(await readRequestId(requests));
    if (secret) await send([{ 1: secret }]);
    return secret ? OK : NOT_FOUND;
  },
  async "/moby.sshforward.v1.SSH/CheckAgent"({ requests, send }, { agents }) {
    if (!agents.has(await readRequestId(requests))) return NOT_FOUND;
    await send([{}]);
    return OK;
  },
  async "/moby.sshforward.v1.SSH/ForwardAgent"({ requests, headers, send }, { agents }) {
    const path = agents.get(String(headers["buildkit.ssh.id"]));
    if (path === undefined) return NOT_FOUND;
    const agent = connect(path);
    const forward = async (): Promise<void> => {
      for await (const request of requests) agent.write(bytesOf(request[1]));
      agent.end();
    };
    forward().catch(() => agent.destroy());
    for await (const data of agent) await send([{ 1: data }]);
    return OK;
  },
};

/** Opens a session, which a build names by its id. */
export async function openSession(
  client: Client,
  id: string,
  resources: SessionResources,
): Promise<{ close(): void }> {
  const { socket, head } = await client
    .with({
      upgrade: "h2c",
      [`${PREFIX}uuid`]: id,
      [`${PREFIX}sharedkey`]: resources.sync?.key ?? "",
      [`${PREFIX}grpc-method`]: Object.keys(METHODS).join(),
    })
    .upgrade("POST /session");
  socket.on("error", () => {}).unshift(head);
  // Wrap the socket in a plain stream. On a TLS socket the server would require HTTP/2 to be negotiated by ALPN, which an HTTP
  // upgrade does not do.
  const [near, plain] = duplexPair();
  socket.pipe(near).pipe(socket);
  socket.on("close", () => plain.destroy());
  createServer()
    .on("stream", (stream, headers) => void serve(stream as ServerHttp2Stream, headers, resources))
    .emit("connection", plain);
  return { close: () => socket.destroy() };
}

async function serve(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  resources: SessionResources,
): Promise<void> {
  stream.on("error", () => {});
  if (stream.closed) return;
  stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
  const send = (messages: Fields[]): Promise<void> =>
    new Promise((resolve, reject) => {
      if (stream.destroyed) return reject(new Error("the call has ended"));
      stream.write(framed(messages), () => resolve());
      if (stream.writableLength < MAX_BUFFERED) resolve();
    });
  const requests = messagesOf(stream.iterator({ destroyOnReturn: false }));
  const called = METHODS[headers[":path"]!]?.({ requests, headers, send }, resources);
  // the builder reports the status with the step that needed the call
  const status = (await called?.catch(() => UNAVAILABLE)) ?? UNIMPLEMENTED;
  stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": status })).end();
}
