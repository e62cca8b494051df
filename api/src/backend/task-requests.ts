// Requests to the REST API of a task's node, over a connection from `connectToTask`.
import { type IncomingMessage, request } from "node:http";
import type { Duplex } from "node:stream";
import { json } from "node:stream/consumers";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";

const SIGNAL_TIMEOUT_MS = 15_000;

/** Sends a signal to the main process of the task's container. */
export async function signalTask(connection: Duplex, { status }: Task, signal: string): Promise<undefined> {
  const path = `/containers/${status.containerId}/kill?${new URLSearchParams({ signal })}`;
  await requestOver(connection, { method: "POST", path }, SIGNAL_TIMEOUT_MS);
}

/** Sends one request, closes the connection, and returns the response's JSON. */
export async function requestOver(
  connection: Duplex,
  call: { method: "GET" | "POST"; path: string },
  timeoutMs: number,
): Promise<unknown> {
  // the request reports errors, but removes its listener once it has a response
  connection.on("error", () => {});
  const signal = AbortSignal.timeout(timeoutMs);
  const options = { ...call, createConnection: () => connection, headers: { host: "task" }, signal };
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request(options, resolve).on("error", reject).end(),
    );
    if (response.statusCode === 204) return undefined;
    const body = await json(response);
    if (response.statusCode !== 200) throw new Error((body as { message: string }).message);
    return body;
  } catch (error) {
    throw signal.aborted ? new Error("its node is not responding") : error;
  } finally {
    connection.destroy();
  }
}
