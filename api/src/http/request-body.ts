import type { IncomingMessage } from "node:http";
import { Socket } from "node:net";
import { PassThrough, type Readable } from "node:stream";
import { CreelError } from "@creel/shared";

/** How much of an unused body is read before the response is sent anyway. */
const MAX_DISCARDED = 256 << 20;
/** How long a client may keep sending a body after its last response. */
const LINGER_MS = 5_000;

/**
 * Node closes a connection as soon as its last response is sent. A client that is still sending the request's body would then get a
 * broken pipe instead of the response, so that connection is only half closed at first.
 */
export function lingerOnClose(request: IncomingMessage): void {
  const { socket } = request;
  socket.destroySoon = () => {
    if (request.complete) return Socket.prototype.destroySoon.call(socket);
    const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref();
    socket.once("close", () => clearTimeout(timer));
    request.resume();
    socket.end();
  };
}

/**
 * A request's body as a stream that can be closed early, for example at the end of an archive that is padded. The client's
 * connection stays open, and the rest of the body is read and discarded.
 */
export function closableBody(body: IncomingMessage): Readable {
  const copy = new PassThrough();
  copy.on("error", () => {});
  copy.once("close", () => {
    body.unpipe(copy);
    body.resume();
  });
  body.once("close", () => {
    if (!body.readableEnded)
      copy.destroy(
        new CreelError("internal", { message: "the client disconnected before the end of the context" }),
      );
  });
  return body.pipe(copy);
}

/** Reads the rest of a request's body, up to a limit, and discards it. */
export async function discardBody(body: IncomingMessage): Promise<void> {
  if (body.readableEnded || body.destroyed) return;
  body.unpipe();
  await new Promise<void>((resolve) => {
    let size = 0;
    const done = () => {
      body.off("data", count);
      body.off("end", done);
      body.off("close", done);
      resolve();
    };
    const count = (part: Buffer) => {
      size += part.length;
      if (size > MAX_DISCARDED) done();
    };
    body.once("end", done);
    body.once("close", done);
    body.on("data", count);
    body.resume();
  });
}
