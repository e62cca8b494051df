import type { OverviewChanges } from "../api/overview.ts";
import type { RestClient } from "./calls.ts";
import { DaemonError } from "./errors.ts";

/** The manager sends a line about every four seconds. */
const IDLE_TIMEOUT_MS = 15_000;

/** Yields the lines of one connection. Throws if it closes or times out, unless `signal` has aborted. */
export async function* liveLines<T>(
  open: (signal: AbortSignal) => AsyncIterable<T>,
  signal: AbortSignal,
): AsyncGenerator<T> {
  const connection = new AbortController();
  const end = () => connection.abort();
  signal.addEventListener("abort", end);
  const timer = setTimeout(end, IDLE_TIMEOUT_MS);
  try {
    for await (const line of open(connection.signal)) {
      timer.refresh();
      yield line;
    }
    throw new DaemonError(0, "the manager closed the connection");
  } catch (error) {
    if (signal.aborted) return;
    if (connection.signal.aborted) throw new DaemonError(0, "the manager is not responding");
    throw error instanceof DaemonError ? error : new DaemonError(0, "the connection to the manager broke");
  } finally {
    clearTimeout(timer);
    signal.removeEventListener("abort", end);
    end();
  }
}

/** The cluster's changes, for as long as one connection lasts. */
export function watchOnce(client: RestClient, signal: AbortSignal): AsyncGenerator<OverviewChanges> {
  return liveLines((connection) => client.lines("GET /creel/watch", { signal: connection }), signal);
}
