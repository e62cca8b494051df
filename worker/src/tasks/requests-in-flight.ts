// Some servers, such as php-fpm, abandon their requests at the stop signal. The kernel's TCP statistics show whether there are any.
import { elapsed, type Millis, sleep } from "@creel/shared";
import type { ClientActivity } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";

const POLL_MS = 100;
/** A connection is idle after this long without data, unless its client awaits a response. */
const IDLE_MS = 1_000;
/** How long clients may keep sending new requests. A busy connection pool never stops by itself. */
const NEW_REQUESTS_MS = 3_000;
/** Maximum wait for a response. A client that has waited longer is assumed to be long-polling. */
const MAX_RESPONSE_WAIT_MS = 10_000;

function isBusy({ quietMillis = IDLE_MS, unansweredMillis }: ClientActivity, waited: Millis): boolean {
  if (quietMillis < IDLE_MS && waited < NEW_REQUESTS_MS) return true;
  return unansweredMillis.some((age) => age < MAX_RESPONSE_WAIT_MS && waited - age < NEW_REQUESTS_MS);
}

/** Resolves when a draining container has finished its requests in flight, or after `limit`. */
export async function awaitRequests(
  { engine, clock }: RunnerEnvironment,
  containerId: string,
  limit: Millis,
): Promise<void> {
  const start = elapsed(clock);
  // each poll counts in full, even if its timer fires early
  for (
    let waited = 0;
    waited < Math.min(limit, MAX_RESPONSE_WAIT_MS);
    waited = Math.max(waited + POLL_MS, elapsed(clock) - start)
  ) {
    // an error must not keep the task from stopping
    const activity = await engine.clientActivity?.(containerId).catch(() => undefined);
    if (!activity || !isBusy(activity, waited)) return;
    await sleep(clock, POLL_MS);
  }
}
