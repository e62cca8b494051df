import type { Millis } from "@creel/shared";

/** A site is failing once most responses have been errors for this long. */
const FAILING_MS = 60_000;
/** Fewer errors are not significant. */
const MIN_ERRORS = 5;
/** The streak ends when at most half of the responses in this window were errors. */
const RECOVERY_MS = 30_000;
/** The streak also ends after this long without requests. */
const EXPIRY_MS = 10 * 60_000;

/** The number of requests, and how many of them failed. */
export interface Counts {
  requests: number;
  errors: number;
}

const isMostlyErrors = ({ requests, errors }: Counts): boolean => errors * 2 > requests;

/** Tracks a period in which most of a route's responses are errors. */
export class ErrorStreak {
  /** Undefined while there is no streak. */
  since: Millis | undefined;
  /** Whether the streak has lasted long enough to be a problem. */
  isFailing: boolean;
  #samples: (Counts & { at: Millis })[] = [];
  #lastRequestAt: Millis;

  /** `failingSince` resumes a failure that a previous leader recorded. */
  constructor(now: Millis, failingSince?: Millis) {
    this.since = failingSince;
    this.isFailing = failingSince !== undefined;
    this.#lastRequestAt = now;
  }

  /** Records the counts since the previous call. */
  add(counts: Counts, now: Millis): void {
    if (counts.requests === 0) {
      if (now - this.#lastRequestAt >= EXPIRY_MS) this.#reset();
      return;
    }
    this.#lastRequestAt = now;
    if (this.since === undefined && !isMostlyErrors(counts)) return;
    this.since ??= now;
    this.#samples = [...this.#samples.filter(({ at }) => now - at < EXPIRY_MS), { ...counts, at: now }];
    if (!isMostlyErrors(this.total(now - RECOVERY_MS))) this.#reset();
    else if (isMostlyErrors(counts) && now - this.since >= FAILING_MS && this.total().errors >= MIN_ERRORS)
      this.isFailing = true;
  }

  /** Sums the streak's samples, optionally only those after a given time. */
  total(after: Millis = 0): Counts {
    const samples = this.#samples.filter(({ at }) => at > after);
    return {
      requests: samples.reduce((sum, { requests }) => sum + requests, 0),
      errors: samples.reduce((sum, { errors }) => sum + errors, 0),
    };
  }

  #reset(): void {
    this.since = undefined;
    this.isFailing = false;
    this.#samples = [];
  }
}
