import type { Millis } from "@creel/shared";
import {
  countsText,
  errorRate,
  isClearlyWorse,
  MAX_ERROR_RATE,
  NO_VISITS,
  SIGNIFICANCE,
  sum,
} from "./statistics.ts";

const MIN_ERRORS = 3;
/** A task passes after this many consecutive successes. */
export const CLEAN_SERIES = 10;
const MAX_SAMPLES = 40;

/** Compares a new task with the old version, one request at a time from its first error on. */
export class Comparison {
  #fresh = NO_VISITS;
  #old = NO_VISITS;
  #successes = 0;
  readonly #failsFrom: Millis;

  /** Errors that end before `failsFrom` are tolerated. */
  constructor(failsFrom: Millis) {
    this.#failsFrom = failsFrom;
  }

  get text(): string {
    return countsText(this.#fresh, this.#old);
  }

  /** Adds one sample. `oldFails` is undefined without an old task. "shared" means that the old version fails too. */
  add(fails: boolean, oldFails: boolean | undefined, now: Millis): "undecided" | "good" | "shared" | "worse" {
    this.#fresh = sum(this.#fresh, { requests: 1, errors: Number(fails) });
    if (oldFails !== undefined) this.#old = sum(this.#old, { requests: 1, errors: Number(oldFails) });
    this.#successes = fails ? 0 : this.#successes + 1;
    const [fresh, old] = [this.#fresh, this.#old];
    if (old.errors > 0 && 2 * old.errors >= fresh.errors) return fails ? "shared" : "good";
    const isWorse =
      oldFails === undefined
        ? errorRate(fresh) >= MAX_ERROR_RATE
        : (errorRate(fresh) === 1 && old.errors === 0) || isClearlyWorse(fresh, old, SIGNIFICANCE.last);
    if (fails && isWorse && fresh.errors >= MIN_ERRORS && now >= this.#failsFrom) return "worse";
    return this.#successes >= CLEAN_SERIES || fresh.requests >= MAX_SAMPLES ? "good" : "undecided";
  }
}
