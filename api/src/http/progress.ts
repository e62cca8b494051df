import type { FastifyReply } from "fastify";
import { errorMessageLine, openStream, writeLine } from "./stream.ts";

/**
 * Responds with progress messages as JSON lines. An error before the first line becomes an error response,
 * and a later one an error line, as Docker's clients expect.
 */
export async function sendProgress(messages: AsyncIterable<unknown>, reply: FastifyReply): Promise<void> {
  const send = (line: unknown) => {
    if (!reply.sent) openStream(reply, "application/json");
    return writeLine(reply.raw, line);
  };
  try {
    for await (const message of messages) {
      if (!(await send(message))) return;
    }
    if (!reply.sent) openStream(reply, "application/json");
  } catch (error) {
    if (!reply.sent) throw error;
    await send(errorMessageLine(error));
  }
  reply.raw.end();
}
