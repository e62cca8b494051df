import { type Clock, dropOldest } from "@creel/shared";

/** Handshakes of one address that have failed or are unfinished. A client opens some dozens at once. */
const BURST = 100;
/** After that, one more in this time. */
const INTERVAL_MS = 1_000;
const MAX_ADDRESSES = 10_000;

/** Limits the processor time that an address can take with handshakes that identify no user. */
export class FailedHandshakes {
  readonly #clock: Clock;
  /** When each address will have nothing against it; the least recent first. */
  readonly #clearAt = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the address may begin a handshake. It counts as failed until {@link succeeded}. */
  begin(address: string): boolean {
    const now = this.#clock.now();
    const clearAt = Math.max(now, this.#clearAt.get(address) ?? 0) + INTERVAL_MS;
    if (clearAt - now > BURST * INTERVAL_MS) return false;
    this.#clearAt.delete(address);
    this.#clearAt.set(address, clearAt);
    dropOldest(this.#clearAt, MAX_ADDRESSES);
    return true;
  }

  /** A user has shown their certificate from this address, so others there no longer hold it up. */
  succeeded(address: string): void {
    this.#clearAt.delete(address);
  }
}
