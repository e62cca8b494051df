import type { Socket } from "node:net";
import type { Duplex, Transform } from "node:stream";
import type { FastifyReply } from "fastify";
import { END_MARK } from "./end-mark.ts";
import { endWithMessage, proxy } from "./proxy.ts";
import { errorText, toCreelError } from "./response.ts";
import { frame, framed, unframed } from "./stdcopy.ts";

/** A connection that becomes a stream to or from a container, as with attach and exec. */
export interface Hijack {
  /** Whether the client gets raw output, as it expects from a terminal. Otherwise the output is framed. */
  raw: boolean;
  /** Whether the engine sends raw output; defaults to `raw`. */
  engineRaw?: boolean;
  /** Marks the end of the output, for a client that asks for that and gets the engine's frames. */
  markEnd?(): Transform;
  /** Connects to the engine's stream; called after the response's headers are sent. */
  open(): Promise<Duplex>;
}

/**
 * Proxies a connection whose headers are sent, once the client has `read` them. Errors can only be reported within the
 * stream.
 */
export async function serveHijack(
  client: Duplex,
  hijack: Hijack,
  read?: Promise<void>,
  { head, marksEnd = false }: { head?: Buffer; marksEnd?: boolean } = {},
): Promise<void> {
  let engine: Duplex;
  try {
    engine = await hijack.open().finally(() => read);
  } catch (error) {
    const text = Buffer.from(`${errorText(toCreelError(error))}\r\n`);
    const frames = [frame(1, text), ...(marksEnd ? [END_MARK] : [])];
    return endWithMessage(client, hijack.raw ? text : Buffer.concat(frames));
  }
  const { raw, engineRaw = raw } = hijack;
  const converted = raw === engineRaw ? undefined : raw ? unframed() : framed();
  await proxy(client, engine, { head, output: marksEnd ? hijack.markEnd?.() : converted });
}

/**
 * Takes over the connection of a request without `Connection: Upgrade`, as older clients send: the connection is a stream
 * from then on. The response is 101 if the request has `Upgrade`, and otherwise 200.
 */
export function takeSocket(reply: FastifyReply, contentType: string, protocol = "tcp"): Socket {
  reply.hijack();
  const socket = reply.raw.req.socket as Socket;
  const isUpgrade = reply.request.headers.upgrade !== undefined;
  const headers: Record<string, string> = {
    "content-type": contentType,
    ...(isUpgrade && { connection: "Upgrade", upgrade: protocol }),
  };
  for (const [name, value] of Object.entries(reply.getHeaders())) {
    if (value !== undefined && name !== "content-type") headers[name] = String(value);
  }
  // ends the response, which would otherwise count as pending forever
  reply.raw.writeHead(200);
  reply.raw.detachSocket(socket);
  reply.raw.emit("close");
  // adding a listener detaches Node's HTTP parser, which would parse the client's next bytes as a request
  socket.on("data", () => {}).pause();
  for (const event of ["data", "end", "drain", "timeout"]) socket.removeAllListeners(event);
  socket.setTimeout(0);
  writeHead(socket, isUpgrade ? "101 UPGRADED" : "200 OK", headers);
  return socket;
}

/** Writes a status line and headers directly to a connection. */
export function writeHead(socket: Duplex, status: string, headers: Record<string, string>): void {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  socket.write(`HTTP/1.1 ${status}\r\n${lines.join("")}\r\n`);
}
