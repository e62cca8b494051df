// Some servers, such as php-fpm, abandon their requests at the stop signal. The kernel's TCP statistics show whether there are any.
import { elapsed, type Millis, sleep } from "@creel/shared";
import type { ClientActivity } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";

const POLL_MS = 100;
/** A connection is idle after so long without data, unless its client awaits an answer. */
const IDLE_MS = 1_000;
/** How long clients may go on sending. A busy connection pool never stops by itself. */
const CONVERSATION_MS = 3_000;
/** The longest wait. A client that has waited longer is taken to be in a long poll. */
const ANSWER_MS = 10_000;

function isBusy({ quietMillis = IDLE_MS, unansweredMillis }: ClientActivity, waited: Millis): boolean {
  if (quietMillis < IDLE_MS && waited < CONVERSATION_MS) return true;
  return unansweredMillis.some((age) => age < ANSWER_MS && waited - age < CONVERSATION_MS);
}

/** Resolves when a container that gets no new connections has answered its clients, or after `limit`. */
export async function awaitRequests(
  { engine, clock }: RunnerEnvironment,
  containerId: string,
  limit: Millis,
): Promise<void> {
  const start = elapsed(clock);
  // counting the pauses bounds the wait also if the clock is set back
  for (
    let waited = 0;
    waited < Math.min(limit, ANSWER_MS);
    waited = Math.max(waited + POLL_MS, elapsed(clock) - start)
  ) {
    // an error must not keep the task from stopping
    const activity = await engine.clientActivity?.(containerId).catch(() => undefined);
    if (!activity || !isBusy(activity, waited)) return;
    await sleep(clock, POLL_MS);
  }
}
