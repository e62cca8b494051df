import { type Clock, dropOldest, elapsed } from "@creel/shared";

/** Failed or unfinished handshakes allowed per address. A client opens dozens of connections at once. */
const BURST = 100;
/** Once the burst is used up, one handshake is allowed per interval. */
const INTERVAL_MS = 1_000;
const MAX_ADDRESSES = 10_000;

/** A per-address leaky bucket that limits the CPU time spent on TLS handshakes that authenticate no user. */
export class FailedHandshakes {
  readonly #clock: Clock;
  /** The time at which each address's bucket is empty again; least recently used first. */
  readonly #clearAt = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the address may begin a handshake. It counts as failed until {@link succeeded}. */
  begin(address: string): boolean {
    const now = elapsed(this.#clock);
    const clearAt = Math.max(now, this.#clearAt.get(address) ?? 0) + INTERVAL_MS;
    if (clearAt - now > BURST * INTERVAL_MS) return false;
    this.#clearAt.delete(address);
    this.#clearAt.set(address, clearAt);
    dropOldest(this.#clearAt, MAX_ADDRESSES);
    return true;
  }

  /** Resets the address's limit after a user has authenticated from it. */
  succeeded(address: string): void {
    this.#clearAt.delete(address);
  }
}
