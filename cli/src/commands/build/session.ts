// The client's side of a BuildKit session: a gRPC server on a connection to the daemon, from which a build gets secrets and ssh agents.
import { randomUUID } from "node:crypto";
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import { connect } from "node:net";
import { duplexPair } from "node:stream";
import type { Client } from "../../rest/client.ts";
import type { Attachables } from "./attachables.ts";

const PREFIX = "x-docker-expose-session-";
/** gRPC's codes. */
const [OK, NOT_FOUND, UNIMPLEMENTED, UNAVAILABLE] = [0, 5, 12, 14];
/** The key of a message's first field, if that is a text or bytes. */
const FIRST_FIELD = 0x0a;
const SERVING = Buffer.from([0x08, 1]);

/** A call: it gets the first field of each request, sends messages, and returns its status. */
type Method = (
  call: { requests: AsyncGenerator<Buffer>; headers: IncomingHttpHeaders; send(message: Buffer): void },
  attachables: Attachables,
) => Promise<number>;

const METHODS: Record<string, Method> = {
  async "/grpc.health.v1.Health/Check"({ send }) {
    send(SERVING);
    return OK;
  },
  async "/moby.buildkit.secrets.v1.Secrets/GetSecret"({ requests, send }, { secrets }) {
    const secret = secrets.get(String((await requests.next()).value));
    if (secret) send(withField(secret));
    return secret ? OK : NOT_FOUND;
  },
  async "/moby.sshforward.v1.SSH/CheckAgent"({ requests, send }, { agents }) {
    if (!agents.has(String((await requests.next()).value))) return NOT_FOUND;
    send(Buffer.alloc(0));
    return OK;
  },
  async "/moby.sshforward.v1.SSH/ForwardAgent"({ requests, headers, send }, { agents }) {
    const path = agents.get(String(headers["buildkit.ssh.id"]));
    if (path === undefined) return NOT_FOUND;
    const agent = connect(path);
    const forward = async (): Promise<void> => {
      for await (const data of requests) agent.write(data);
      agent.end();
    };
    forward().catch(() => agent.destroy());
    for await (const data of agent) send(withField(data));
    return OK;
  },
};

/** Opens a session, which a build names by its id. */
export async function openSession(
  client: Client,
  attachables: Attachables,
): Promise<{ id: string; close(): void }> {
  const id = randomUUID();
  const { socket, head } = await client
    .with({ upgrade: "h2c", [`${PREFIX}uuid`]: id, [`${PREFIX}grpc-method`]: Object.keys(METHODS).join() })
    .upgrade("POST /session");
  socket.on("error", () => {}).unshift(head);
  // Given a TLS socket, the server would look for HTTP/2 in its handshake, where the upgrade has not put it.
  const [near, plain] = duplexPair();
  socket.pipe(near).pipe(socket);
  socket.on("close", () => plain.destroy());
  createServer()
    .on("stream", (stream, headers) => void serve(stream as ServerHttp2Stream, headers, attachables))
    .emit("connection", plain);
  return { id, close: () => socket.destroy() };
}

async function serve(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  attachables: Attachables,
): Promise<void> {
  stream.on("error", () => {});
  if (stream.closed) return;
  stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
  const send = (message: Buffer): void => {
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(message.length, 1);
    stream.write(Buffer.concat([prefix, message]));
  };
  const called = METHODS[headers[":path"]!]?.({ requests: firstFields(stream), headers, send }, attachables);
  // the builder reports the status with the step that needed the call
  const status = (await called?.catch(() => UNAVAILABLE)) ?? UNIMPLEMENTED;
  stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": status })).end();
}

/** The first field of each message, which is all that these services need of protobuf. */
async function* firstFields(stream: ServerHttp2Stream): AsyncGenerator<Buffer> {
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
    pending = Buffer.concat([pending, chunk]);
    while (pending.length >= 5 && pending.length >= 5 + pending.readUInt32BE(1)) {
      const message = pending.subarray(5, 5 + pending.readUInt32BE(1));
      pending = pending.subarray(5 + message.length);
      let [length, at] = [0, 1];
      for (let more = message[0] === FIRST_FIELD; more; more = message[at++]! > 0x7f)
        length += (message[at]! & 0x7f) * 0x80 ** (at - 1);
      yield message.subarray(at, at + length);
    }
  }
}

/** A message with these bytes as its first field. */
function withField(data: Buffer): Buffer {
  const key = [FIRST_FIELD];
  let rest = data.length;
  for (; rest > 0x7f; rest >>>= 7) key.push((rest & 0x7f) | 0x80);
  return Buffer.concat([Buffer.from([...key, rest]), data]);
}
