import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { CreelError } from "@creel/shared";
import type { Progress } from "@creel/shared/gen/engine/v1/engine.ts";
import type { FastifyReply } from "fastify";
import { connectStreamSocket, sendBody } from "./proxy.ts";
import { disconnectSignal, openStream } from "./stream.ts";

/**
 * Sends an archive from the engine. An error before the first byte becomes an error response; a later one
 * aborts the connection, so that the client does not mistake a truncated archive for a complete one.
 */
export async function sendArchive(
  reply: FastifyReply,
  read: (options: { signal: AbortSignal }) => AsyncIterable<Progress>,
): Promise<void> {
  try {
    for await (const { kind } of read({ signal: disconnectSignal(reply.raw) })) {
      if (kind?.$case !== "socket") continue;
      const socket = await connectStreamSocket(kind.value);
      await pipeline(socket, openStream(reply, "application/x-tar"), { end: false });
    }
  } catch (error) {
    if (!reply.sent) throw error;
    reply.raw.destroy();
    return;
  }
  if (!reply.sent) throw new CreelError("internal", { message: "the engine returned no archive" });
  reply.raw.end();
}

/** Sends a request's body to the engine, and yields the engine's progress meanwhile. */
export async function* receiveArchive(
  progress: AsyncIterable<Progress>,
  body: Readable,
): AsyncGenerator<Progress> {
  try {
    for await (const event of progress) {
      if (event.kind?.$case === "socket") {
        const socket = await connectStreamSocket(event.kind.value);
        // the engine detects a truncated body and reports the error
        sendBody(body, socket).catch(() => socket.destroy());
      } else yield event;
    }
  } finally {
    body.unpipe();
    body.resume();
  }
}
