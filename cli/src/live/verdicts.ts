import { setTimeout as delay } from "node:timers/promises";
import type { ServiceVerdict, VerdictQuery, Verdicts } from "@creel/shared/api/verdicts";
import { DaemonError, isRefusal } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { OUTAGE_MS } from "./follow.ts";
import { liveLines } from "./watch.ts";

const RETRY_MS = 500;

/** The managers' verdicts while a change goes on, also through the loss of a manager. Throws when `signal` aborts. */
export async function* followVerdicts(
  client: Client,
  query: VerdictQuery,
  signal: AbortSignal,
): AsyncGenerator<Verdicts> {
  let since: number | undefined;
  let failingSince: number | undefined;
  for (;;) {
    try {
      const open = (over: AbortSignal) =>
        client.lines("GET /creel/verdicts", { query: { ...query, follow: true, since }, signal: over });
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

/** The managers' verdicts at this moment. */
export async function currentVerdicts(client: Client, query: VerdictQuery = {}): Promise<ServiceVerdict[]> {
  for await (const { Services } of client.lines("GET /creel/verdicts", { query })) return Services;
  throw new DaemonError(0, "the manager closed the connection");
}
