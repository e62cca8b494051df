import { type Clock, elapsed } from "@creel/shared/clock";
import ipaddr from "ipaddr.js";

export const WINDOW_SECONDS = 10;
const MAX_OF_CLIENT = 40;
const MAX_OF_ALL = 1_000;

/** Limits the requests without a login, for each client and in total. The total also bounds its memory. */
export class RateLimit {
  readonly #clock: Clock;
  readonly #counts = new Map<string, number>();
  #total = 0;
  #windowEnd = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Rejected requests do not count, so that one client cannot exhaust the total limit. */
  admits(address: string): boolean {
    const now = elapsed(this.#clock);
    if (now >= this.#windowEnd) {
      this.#counts.clear();
      [this.#total, this.#windowEnd] = [0, now + WINDOW_SECONDS * 1000];
    }
    const client = clientOf(address);
    const count = this.#counts.get(client) ?? 0;
    if (count >= MAX_OF_CLIENT || this.#total >= MAX_OF_ALL) return false;
    this.#counts.set(client, count + 1);
    this.#total++;
    return true;
  }
}

/** Groups IPv6 addresses by /64, since one client has a whole prefix. */
function clientOf(address: string): string {
  return ipaddr.IPv6.isValid(address) ? ipaddr.IPv6.parse(address).parts.slice(0, 4).join(":") : address;
}
