import { setTimeout as delay } from "node:timers/promises";
import type { ServiceVerdict, VerdictQuery, Verdicts } from "@creel/shared/api/verdicts";
import { liveLines } from "@creel/shared/client/watch";
import { DaemonError, isRefusal } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { OUTAGE_MS } from "./follow.ts";

const RETRY_MS = 500;

/** Streams the managers' convergence verdicts for services, reconnecting if a manager is lost. Throws when `signal` aborts. */
export async function* followVerdicts(
  client: Client,
  query: VerdictQuery,
  signal: AbortSignal,
): AsyncGenerator<Verdicts> {
  let since: number | undefined;
  let failingSince: number | undefined;
  for (;;) {
    try {
      const open = (connectionSignal: AbortSignal) =>
        client.lines("GET /creel/verdicts", {
          query: { ...query, follow: true, since },
          signal: connectionSignal,
        });
      for await (const line of liveLines(open, signal)) {
        [since, failingSince] = [line.Since, undefined];
        yield line;
      }
    } catch (error) {
      failingSince ??= Date.now();
      if (isRefusal(error) || Date.now() - failingSince > OUTAGE_MS) throw error;
    }
    await delay(RETRY_MS, undefined, { signal });
  }
}

/** Fetches the current convergence verdicts once. */
export async function currentVerdicts(client: Client, query: VerdictQuery = {}): Promise<ServiceVerdict[]> {
  for await (const { Services } of client.lines("GET /creel/verdicts", { query })) return Services;
  throw new DaemonError(0, "the manager closed the connection");
}
