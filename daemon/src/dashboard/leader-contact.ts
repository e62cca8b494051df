import type { Manager } from "@creel/manager";
import { type Clock, elapsed, sleep } from "@creel/shared";

const INTERVAL_MS = 2_000;
const TIMEOUT_MS = 3_000;
/** For this long after a leader's last confirmation, a manager trusts the logins that it knows. */
const TRUST_MS = 60_000;

/** Has a leader confirm this manager's state every few seconds. */
export class LeaderContact {
  /** Whether the last attempt succeeded. */
  hasLeader = false;
  readonly #manager: Pick<Manager, "linearizableView">;
  readonly #clock: Clock;
  #confirmedAt = Number.NEGATIVE_INFINITY;

  constructor(manager: Pick<Manager, "linearizableView">, clock: Clock) {
    this.#manager = manager;
    this.#clock = clock;
  }

  /** Also true before the first confirmation, so that a restart does not extend the trust. */
  get isOutOfDate(): boolean {
    return elapsed(this.#clock) - this.#confirmedAt >= TRUST_MS;
  }

  async confirm(): Promise<void> {
    const askedAt = elapsed(this.#clock);
    // a failure is the attempt's result
    this.hasLeader = (await this.#manager.linearizableView(TIMEOUT_MS).catch(() => undefined)) !== undefined;
    if (this.hasLeader) this.#confirmedAt = askedAt;
  }

  /** Calls `onAttempt` at once and after each attempt, until `signal` aborts. */
  async keep(onAttempt: () => void, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      onAttempt();
      await sleep(this.#clock, INTERVAL_MS, signal);
      await this.confirm();
    }
  }
}
