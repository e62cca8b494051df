// Lends a client's connection to the engine, which then moves the bytes of a stream itself. This process keeps its descriptor: it
// writes the headers and the end of the output, and closing the connection also ends the engine's use of it.
import type { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { isCreelError } from "@creel/shared";
import type { HandOverRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineBackend } from "../backend/backend.ts";
import { clientSocket } from "./client-socket.ts";

/** How long a client may be silent after the response to an upload, without closing the connection. */
const LINGER_MS = 5_000;
const NOT_IMPLEMENTED = 501;
const CHUNKED = { $case: "chunked", value: {} } as const;

/** A one-time socket of the engine, in whose place a connection can be handed over. */
export interface Offer {
  engine: EngineBackend;
  socket: string;
}

/** What Node has no public interface for. */
interface Internals {
  _handle?: { reading: boolean; readStart(): void; readStop(): void } | null;
  parser?: { getCurrentBuffer?(): Buffer } | null;
}

/** The raw beginning of each held body, and how much had been read from its connection then. */
const heldBodies = new WeakMap<IncomingMessage, { head: Buffer; bytesRead: number }>();

/** Resolves with true when the engine is done with the connection, and with false if the caller has to relay the bytes. */
async function lend(
  { engine, socket }: Offer,
  connection: Socket,
  { head = Buffer.alloc(0), framing, awaitReadMillis = 0 }: Partial<HandOverRequest>,
): Promise<boolean> {
  await flushed(connection);
  const client = clientSocket(connection);
  if (!client) return false;
  const closed = new AbortController();
  const abort = () => closed.abort();
  connection.once("close", abort);
  try {
    const request = { socket, client, head, framing, awaitReadMillis };
    await engine.engine.handOver(request, { signal: closed.signal, timeoutMs: 0 });
    return true;
  } catch (error) {
    // the engine may lack permission to inspect other processes
    if (isCreelError(error) && error.status === NOT_IMPLEMENTED) return false;
    throw error;
  } finally {
    connection.off("close", abort);
  }
}

/** Hands over both directions of an upgraded connection, like {@link lend}. `head` precedes the input that is buffered. */
export async function handOverConnection(
  offer: Offer,
  client: Duplex,
  head: Buffer,
  awaitReadMillis: number,
): Promise<boolean> {
  if (!(client instanceof Socket) || !clientSocket(client)) return false;
  setReading(client, false);
  const buffered: Buffer[] = [];
  while (client.readableLength > 0) buffered.push(client.read());
  // stays there for a relay
  if (buffered.length > 0) client.unshift(Buffer.concat(buffered));
  try {
    return await lend(offer, client, { head: Buffer.concat([head, ...buffered]), awaitReadMillis });
  } finally {
    setReading(client, true);
  }
}

/** Hands over the body of a response whose headers are sent, like {@link lend}. The caller ends the response. */
export async function handOverResponse(offer: Offer, response: ServerResponse): Promise<boolean> {
  const { socket, chunkedEncoding } = response;
  return socket !== null && chunkedEncoding && (await lend(offer, socket, { framing: CHUNKED }));
}

/**
 * Stops reading a request's body until it is needed, and keeps the bytes that have arrived with the headers: Node does not tell
 * where in a chunk its parser is, so the engine has to decode the body from its start. Call it while the parser reports the request.
 */
export function holdBody(request: IncomingMessage, response: ServerResponse, url: string): void {
  const { socket } = request;
  // a response has no socket while an earlier request is pending, whose bytes may be in the same buffer
  if (!framingOf(request) || response.socket === null || !clientSocket(socket)) return;
  const read = (socket as Internals).parser?.getCurrentBuffer?.() ?? Buffer.alloc(0);
  const line = `${request.method} ${url} HTTP/1.1\r\n`;
  const end = read.indexOf("\r\n\r\n");
  if (end < 0 || read.toString("latin1", 0, line.length) !== line) return;
  socket.pause();
  heldBodies.set(request, { head: read.subarray(end + 4), bytesRead: socket.bytesRead });
}

/**
 * Hands over the rest of a body that {@link holdBody} holds, like {@link lend}. Node's parser misses those bytes, so the connection
 * is closed after the response.
 */
export async function handOverBody(offer: Offer, response: ServerResponse): Promise<boolean> {
  const { req: request } = response;
  const { socket } = request;
  const held = heldBodies.get(request);
  if (!held || held.bytesRead !== socket.bytesRead || request.complete || response.headersSent) return false;
  response.setHeader("connection", "close");
  // the operation reports a failure itself
  if (!(await lend(offer, socket, { head: held.head, framing: framingOf(request) }).catch(() => true)))
    return false;
  // Adding a listener detaches the parser. A client that is still sending must get the response, so the rest is discarded.
  socket.on("data", () => {});
  for (const event of ["data", "end"]) socket.removeAllListeners(event);
  socket.destroySoon = () => void socket.setTimeout(LINGER_MS).end();
  socket.resume();
  // the parser has stopped the handle, of which the stream knows nothing
  setReading(socket, true);
  return true;
}

/** Starts or stops reading at once; `pause` would read on until the buffer is full. */
function setReading(socket: Socket, isOn: boolean): void {
  const handle = (socket as Internals)._handle;
  if (!handle) return;
  // while this is set, Node does not start reading by itself
  handle.reading = true;
  if (isOn) handle.readStart();
  else handle.readStop();
}

function framingOf({ headers }: IncomingMessage): HandOverRequest["framing"] {
  if (headers["transfer-encoding"] === "chunked") return CHUNKED;
  const length = Number(headers["content-length"]);
  return length > 0 && Number.isSafeInteger(length) ? { $case: "contentLength", value: length } : undefined;
}

/** Resolves when everything that was written has left this process. */
export function flushed(client: Duplex): Promise<void> {
  return new Promise((resolve) => client.write("", () => resolve()));
}
