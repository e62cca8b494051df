import type { Millis } from "@creel/shared";

/** A site fails when most answers have been errors for so long. */
const FAILING_MS = 60_000;
/** Fewer errors prove nothing. */
const MIN_ERRORS = 5;
/** It is well again when most answers within this time were no errors. */
const RECOVERY_MS = 30_000;
/** Errors are forgotten when nobody has asked for so long. */
const FORGET_MS = 10 * 60_000;

/** Requests, and those of them that got a 5xx. */
export interface Counts {
  requests: number;
  errors: number;
}

const isBad = ({ requests, errors }: Counts): boolean => errors * 2 > requests;

/** The time in which most of a route's answers have been errors. */
export class ErrorStreak {
  /** Undefined while there is no streak. */
  since: Millis | undefined;
  /** Whether it has lasted long enough to be a problem. */
  isFailing: boolean;
  #samples: (Counts & { at: Millis })[] = [];
  #askedAt: Millis;

  /** `failingSince`: an earlier leader has found that the site fails. */
  constructor(now: Millis, failingSince?: Millis) {
    this.since = failingSince;
    this.isFailing = failingSince !== undefined;
    this.#askedAt = now;
  }

  /** Takes the answers since the last call. */
  add(counts: Counts, now: Millis): void {
    if (counts.requests === 0) {
      if (now - this.#askedAt >= FORGET_MS) this.#end();
      return;
    }
    this.#askedAt = now;
    if (this.since === undefined && !isBad(counts)) return;
    this.since ??= now;
    this.#samples = [...this.#samples.filter(({ at }) => now - at < FORGET_MS), { ...counts, at: now }];
    if (!isBad(this.total(now - RECOVERY_MS))) this.#end();
    else if (isBad(counts) && now - this.since >= FAILING_MS && this.total().errors >= MIN_ERRORS)
      this.isFailing = true;
  }

  /** The answers of the streak, or those after a time. */
  total(after: Millis = 0): Counts {
    const samples = this.#samples.filter(({ at }) => at > after);
    return {
      requests: samples.reduce((sum, { requests }) => sum + requests, 0),
      errors: samples.reduce((sum, { errors }) => sum + errors, 0),
    };
  }

  #end(): void {
    this.since = undefined;
    this.isFailing = false;
    this.#samples = [];
  }
}
