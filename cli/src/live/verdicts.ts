import type { ServiceVerdict, VerdictQuery, Verdicts } from "@creel/shared/api/verdicts";
import { liveLines } from "@creel/shared/client/watch";
import { sleep } from "@creel/shared/clock";
import { DaemonError } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { Outage, type OutageOptions } from "./outage.ts";

const RETRY_MS = 500;

/** Streams the managers' convergence verdicts for services, reconnecting if a manager is lost. Throws when `signal` aborts. */
export async function* followVerdicts(
  client: Client,
  query: VerdictQuery,
  signal: AbortSignal,
  options: OutageOptions,
): AsyncGenerator<Verdicts> {
  let since: number | undefined;
  const outage = new Outage(client.clock, options);
  for (;;) {
    try {
      const open = (connectionSignal: AbortSignal) =>
        client.lines("GET /creel/verdicts", {
          query: { ...query, follow: true, since },
          signal: connectionSignal,
        });
      for await (const line of liveLines(open, signal)) {
        since = line.Since;
        outage.end();
        yield line;
      }
    } catch (error) {
      signal.throwIfAborted();
      outage.tolerate(error);
    }
    await sleep(client.clock, RETRY_MS, signal);
    signal.throwIfAborted();
  }
}

/** Fetches the current convergence verdicts once. */
export async function currentVerdicts(client: Client, query: VerdictQuery = {}): Promise<ServiceVerdict[]> {
  for await (const { Services } of client.lines("GET /creel/verdicts", { query })) return Services;
  throw new DaemonError(0, "the manager closed the connection");
}
