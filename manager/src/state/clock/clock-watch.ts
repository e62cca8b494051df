import { type Clock, elapsed, type Logger, type Millis, messageOf, sleep } from "@creel/shared";
import type { Replica } from "../replica/replica.ts";
import { MIN_STEP_MS, needsRewind, rewind, type StoredTimes } from "./rewind.ts";

const CHECK_MS = 2_000;

export interface ClockWatchOptions {
  replica: Replica;
  clock: Clock;
  logger: Logger;
  /** The times in the records of features. */
  storedTimes: StoredTimes[];
  /** Starts and stops the leader's work. */
  setRunning(isRunning: boolean): void;
}

/**
 * Detects jumps of the leader's wall clock, and restarts its work as after an election, since its timers and cached times are
 * invalid.
 */
export class ClockWatch {
  readonly #options: ClockWatchOptions;
  /** The wall clock minus the monotonic clock, at the last check. */
  #offset: Millis = 0;

  constructor(options: ClockWatchOptions) {
    this.#options = options;
  }

  /** Whether the clock has jumped since the last check. If so, probations and timeouts may wrongly appear to have expired. */
  get hasJumped(): boolean {
    return Math.abs(this.#step()) >= MIN_STEP_MS;
  }

  /** `signal` aborts when the leadership ends. */
  async run(signal: AbortSignal): Promise<void> {
    const { replica, clock, logger, storedTimes, setRunning } = this.#options;
    for (this.#offset += this.#step(); !signal.aborted; await sleep(clock, CHECK_MS, signal)) {
      const stepMs = this.#step();
      this.#offset += stepMs;
      const isBehind = needsRewind(replica.view(), clock.now());
      if (Math.abs(stepMs) < MIN_STEP_MS && !isBehind) continue;
      logger.warn(
        { stepMs, lastChange: new Date(replica.view().time) },
        "the cluster's time has jumped; adjusting delays and schedules",
      );
      setRunning(false);
      if (isBehind)
        await replica
          .propose(rewind(replica.view(), clock.now(), storedTimes))
          .catch((error: unknown) =>
            logger.warn({ error: messageOf(error) }, "cannot adjust the stored times; retrying"),
          );
      if (!signal.aborted) setRunning(true);
    }
  }

  #step(): Millis {
    const { clock } = this.#options;
    return clock.now() - elapsed(clock) - this.#offset;
  }
}
