import { type Clock, invalid } from "@creel/shared";

/** How long readers wait for an entry. */
const WAIT_MS = 10_000;

/**
 * A map whose readers wait for an entry, with a timeout, because the calls of BuildKit's clients arrive in
 * any order.
 */
export class AwaitableMap<T> {
  readonly #entries = new Map<string, T>();
  readonly #waiting = new Map<string, Set<(value: T) => void>>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  peek(key: string): T | undefined {
    return this.#entries.get(key);
  }

  /** Returns a function that removes the entry, unless another one replaced it. */
  set(key: string, value: T): () => void {
    this.#entries.set(key, value);
    for (const wake of this.#waiting.get(key) ?? []) wake(value);
    return () => {
      if (this.#entries.get(key) === value) this.#entries.delete(key);
    };
  }

  /** Rejects with `message` if there is no such entry in time, or if `signal` aborts. */
  get(key: string, message: string, signal: AbortSignal): Promise<T> {
    const present = this.#entries.get(key);
    if (present !== undefined) return Promise.resolve(present);
    return new Promise((resolve, reject) => {
      const waiting = this.#waiting.get(key) ?? new Set();
      this.#waiting.set(key, waiting);
      const stop = () => {
        timer.cancel();
        signal.removeEventListener("abort", fail);
        waiting.delete(wake);
        if (waiting.size === 0) this.#waiting.delete(key);
      };
      const wake = (value: T) => {
        stop();
        resolve(value);
      };
      const fail = () => {
        stop();
        reject(invalid(message));
      };
      const timer = this.#clock.after(WAIT_MS, fail);
      waiting.add(wake);
      signal.addEventListener("abort", fail);
      if (signal.aborted) fail();
    });
  }
}
