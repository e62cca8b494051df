import { type Clock, elapsed, type Millis } from "@creel/shared";
import type { SessionFailures } from "@creel/shared/gen/cluster/v1/objects.ts";

/** A session that lasts this long ends a series of failures. */
const STABLE_MS = 60_000;
const MIN_REPORTED = 3;
const MAX_REASON_LENGTH = 300;

/** Counts the sessions that fail in a row although the leader stays the same. */
export class SessionFailureCounter {
  readonly #clock: Clock;
  #series: SessionFailures | undefined;
  #term: number | undefined;
  #establishedAt: Millis | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** What to report to the managers. */
  get reported(): SessionFailures | undefined {
    this.#endIfStable();
    return this.#series && this.#series.count >= MIN_REPORTED ? this.#series : undefined;
  }

  established(term: number | undefined): void {
    if (term === undefined || term !== this.#term) this.#series = undefined;
    this.#term = term;
    this.#establishedAt = elapsed(this.#clock);
  }

  /** An established session has ended; without a reason if that was intended. */
  ended(reason: string | undefined): void {
    this.#endIfStable();
    const { count = 0, since = this.#clock.now() } = this.#series ?? {};
    this.#establishedAt = undefined;
    if (reason !== undefined)
      this.#series = { count: count + 1, since, reason: reason.slice(0, MAX_REASON_LENGTH).toWellFormed() };
  }

  #endIfStable(): void {
    if (this.#establishedAt !== undefined && elapsed(this.#clock) - this.#establishedAt >= STABLE_MS)
      this.#series = undefined;
  }
}
