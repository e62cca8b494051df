import type { Clock } from "@creel/shared/clock";
import { isRefusal } from "../error.ts";

/** For a command without `--timeout`. It is that option's usual default. */
const DEFAULT_LIMIT_MS = 5 * 60_000;
/** Even a command with a short timeout outlasts an election or a restart. */
const MIN_LIMIT_MS = 60_000;
const WARN_AFTER_MS = 15_000;

/** How a waiting command treats failed requests. */
export interface OutageOptions {
  warn(line: string): void;
  /** The command's `--timeout`, in nanoseconds. */
  timeout?: number | undefined;
}

/** Lets a waiting command go on while the managers are slow, unreachable or without a leader, until its own timeout. */
export class Outage {
  readonly #clock: Clock;
  readonly #options: OutageOptions;
  #since: number | undefined;
  #hasWarned = false;

  constructor(clock: Clock, options: OutageOptions) {
    this.#clock = clock;
    this.#options = options;
  }

  /** A request has succeeded. */
  end(): void {
    this.#since = undefined;
    this.#hasWarned = false;
  }

  /** Throws the error if the daemon has rejected the request, or if the time is up. */
  tolerate(error: unknown): void {
    const { warn, timeout } = this.#options;
    const limitMs = timeout === undefined ? DEFAULT_LIMIT_MS : Math.max(timeout / 1e6, MIN_LIMIT_MS);
    this.#since ??= this.#clock.now();
    const ms = this.#clock.now() - this.#since;
    if (isRefusal(error) || ms > limitMs) throw error;
    if (ms < WARN_AFTER_MS || this.#hasWarned) return;
    this.#hasWarned = true;
    warn(`Still waiting for the managers: ${error instanceof Error ? error.message : error}`);
  }
}
