import type { IncomingMessage } from "node:http";
import { sleep } from "@creel/shared";
import type { ApiContext } from "../context.ts";
import { clientSocket } from "./client-socket.ts";

/** How long output waits for a client that does not read the response's header. */
export const HEADER_READ_TIMEOUT_MS = 5_000;
/** A fixed delay for when the client's read position cannot be observed. */
const GUESS_MS = 100;

/**
 * Resolves when the client has read the response's header, which has been written. docker-py reads the header through a buffer
 * and the stream without it, so it loses output that arrives in the same read.
 */
export async function waitForHeaderRead(
  { engine, clock }: ApiContext,
  request: IncomingMessage,
): Promise<void> {
  const socket = clientSocket(request.socket);
  if (socket) {
    try {
      const wait = { socket, timeoutMillis: HEADER_READ_TIMEOUT_MS };
      await engine.engine.waitUntilRead(wait, { timeoutMs: 2 * HEADER_READ_TIMEOUT_MS });
      return;
    } catch {
      // the engine may lack permission to inspect other processes
    }
  }
  if (request.headers["user-agent"]?.includes("docker-sdk-python")) await sleep(clock, GUESS_MS);
}
