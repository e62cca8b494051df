import { type Clock, elapsed, type Logger, messageOf, sleep } from "@creel/shared";
import type { Replica } from "../replica/replica.ts";
import { MIN_STEP_MS, needsRewind, rewind } from "./rewind.ts";

const CHECK_MS = 2_000;

export interface ClockWatchOptions {
  replica: Replica;
  clock: Clock;
  logger: Logger;
  /** Starts and stops the leader's work. */
  setWorking(isWorking: boolean): void;
  /** Aborts when the leadership ends. */
  signal: AbortSignal;
}

/** When the leader's clock is set, its work starts over, as under a new leader: its timers and remembered times are wrong. */
export async function watchClock({
  replica,
  clock,
  logger,
  setWorking,
  signal,
}: ClockWatchOptions): Promise<void> {
  for (let offset = clock.now() - elapsed(clock); !signal.aborted; await sleep(clock, CHECK_MS, signal)) {
    const stepMs = clock.now() - elapsed(clock) - offset;
    offset += stepMs;
    const isBehind = needsRewind(replica.view(), clock.now());
    if (Math.abs(stepMs) < MIN_STEP_MS && !isBehind) continue;
    logger.warn(
      { stepMs, lastChange: new Date(replica.view().time) },
      "the cluster's time has jumped; adjusting delays and schedules",
    );
    setWorking(false);
    if (isBehind)
      await replica
        .propose(rewind(replica.view(), clock.now()))
        .catch((error: unknown) =>
          logger.warn({ error: messageOf(error) }, "cannot adjust the stored times; retrying"),
        );
    if (!signal.aborted) setWorking(true);
  }
}
