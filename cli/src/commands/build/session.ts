// The client's side of a BuildKit session: a gRPC server on a connection to the daemon, from which a build gets files, secrets and ssh agents.

import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import { connect } from "node:net";
import { duplexPair } from "node:stream";
import type { Client } from "../../rest/client.ts";
import type { Attachables } from "./attachables.ts";
import type { FileSync } from "./file-sync.ts";
import { bytesOf, type Call, type Fields, framed, messagesOf } from "./grpc.ts";

const PREFIX = "x-docker-expose-session-";
/** gRPC's codes. */
const [OK, NOT_FOUND, UNIMPLEMENTED, UNAVAILABLE] = [0, 5, 12, 14];
const SERVING = 1;
/** Many small files are written in one go. */
const MAX_BUFFERED = 1 << 20;

/** What a session serves. */
type Served = Attachables & { sync?: FileSync | undefined };
/** Returns the call's status. */
type Method = (call: Call, served: Served) => Promise<number>;

/** The first field of a call's only request. */
async function idIn(requests: Call["requests"]): Promise<string> {
  return bytesOf((await requests.next()).value?.[1]).toString();
}

const METHODS: Record<string, Method> = {
  async "/grpc.health.v1.Health/Check"({ send }) {
    await send([{ 1: SERVING }]);
    return OK;
  },
  async "/moby.filesync.v1.FileSync/DiffCopy"(call, { sync }) {
    await sync?.serve(call);
    return sync ? OK : NOT_FOUND;
  },
  async "/moby.buildkit.secrets.v1.Secrets/GetSecret"({ requests, send }, { secrets }) {
    const secret = secrets.get(await idIn(requests));
    if (secret) await send([{ 1: secret }]);
    return secret ? OK : NOT_FOUND;
  },
  async "/moby.sshforward.v1.SSH/CheckAgent"({ requests, send }, { agents }) {
    if (!agents.has(await idIn(requests))) return NOT_FOUND;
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
export async function openSession(client: Client, id: string, served: Served): Promise<{ close(): void }> {
  const { socket, head } = await client
    .with({
      upgrade: "h2c",
      [`${PREFIX}uuid`]: id,
      [`${PREFIX}sharedkey`]: served.sync?.key ?? "",
      [`${PREFIX}grpc-method`]: Object.keys(METHODS).join(),
    })
    .upgrade("POST /session");
  socket.on("error", () => {}).unshift(head);
  // Given a TLS socket, the server would look for HTTP/2 in its handshake, where the upgrade has not put it.
  const [near, plain] = duplexPair();
  socket.pipe(near).pipe(socket);
  socket.on("close", () => plain.destroy());
  createServer()
    .on("stream", (stream, headers) => void serve(stream as ServerHttp2Stream, headers, served))
    .emit("connection", plain);
  return { close: () => socket.destroy() };
}

async function serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, served: Served): Promise<void> {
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
  const called = METHODS[headers[":path"]!]?.({ requests, headers, send }, served);
  // the builder reports the status with the step that needed the call
  const status = (await called?.catch(() => UNAVAILABLE)) ?? UNIMPLEMENTED;
  stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": status })).end();
}
