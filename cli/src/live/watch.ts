import { setTimeout as delay } from "node:timers/promises";
import type { OverviewChanges } from "@creel/shared/api/overview";
import { DaemonError } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { reconnectWatch } from "./reconnect.ts";

/** The manager sends a line every five seconds. */
const IDLE_TIMEOUT_MS = 15_000;
const RETRY_MS = 1_000;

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
export function watchOnce(client: Client, signal: AbortSignal): AsyncGenerator<OverviewChanges> {
  return liveLines((connection) => client.lines("GET /creel/watch", { signal: connection }), signal);
}

/**
 * Watches the cluster and reconnects indefinitely, yielding an error for each failed connection. The first line of each
 * connection has `Caller`. Throws if the initial connection fails.
 */
export async function* watchForever(
  client: Client,
  signal: AbortSignal,
): AsyncGenerator<OverviewChanges | Error> {
  let hasConnected = false;
  while (!signal.aborted) {
    try {
      const watch = () => watchOnce(client, signal);
      for await (const changes of hasConnected ? reconnectWatch(client, watch) : watch()) {
        hasConnected = true;
        yield changes;
      }
    } catch (error) {
      if (!hasConnected) throw error;
      yield error as Error;
      // The delay rejects only on abort, which ends the loop.
      await delay(RETRY_MS, undefined, { signal }).catch(() => {});
    }
  }
}
