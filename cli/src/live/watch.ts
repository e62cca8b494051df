import { setTimeout as delay } from "node:timers/promises";
import type { OverviewChanges } from "@creel/shared/api/overview";
import { watchOnce } from "@creel/shared/client/watch";
import type { Client } from "../rest/client.ts";
import { reconnectWatch } from "./reconnect.ts";

const RETRY_MS = 1_000;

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
