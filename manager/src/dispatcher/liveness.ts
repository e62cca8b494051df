import type { Clock, Millis, Timer } from "@creel/shared";
import type { StoreView } from "../state/store/mod.ts";

/** A node is down after this many missed heartbeats. */
export const GRACE_PERIODS = 3;
const DEFAULT_HEARTBEAT_MS = 5_000;

export function heartbeatPeriodOf(view: StoreView): Millis {
  return view.cluster().spec?.heartbeatPeriod || DEFAULT_HEARTBEAT_MS;
}

interface NodeTimeout {
  lastSeen: Millis;
  /** Based on the heartbeat period at `lastSeen`: a shorter period applies only after the node has received it. */
  grace: Millis;
  /** When the timer fires. */
  due: Millis;
  timer: Timer;
}

/** Detects nodes that stop sending heartbeats, with one timer per node. */
export class Liveness {
  readonly #clock: Clock;
  readonly #period: () => Millis;
  readonly #onTimeout: (nodeId: string) => void;
  readonly #nodes = new Map<string, NodeTimeout>();

  constructor(clock: Clock, period: () => Millis, onTimeout: (nodeId: string) => void) {
    this.#clock = clock;
    this.#period = period;
    this.#onTimeout = onTimeout;
  }

  /** Restarts the timeout of the node. */
  touch(nodeId: string): void {
    const known = this.#nodes.get(nodeId);
    const lastSeen = this.#clock.now();
    const grace = GRACE_PERIODS * this.#period();
    if (known && grace >= known.grace) {
      known.lastSeen = lastSeen;
      known.grace = grace;
      return;
    }
    this.wait(nodeId, GRACE_PERIODS);
  }

  /** Times the node out after `periods` heartbeat periods, unless it is touched. */
  wait(nodeId: string, periods: number): void {
    const [lastSeen, grace] = [this.#clock.now(), periods * this.#period()];
    this.#nodes.get(nodeId)?.timer.cancel();
    this.#nodes.set(nodeId, { lastSeen, grace, due: lastSeen + grace, timer: this.#arm(nodeId, grace) });
  }

  /** How long ago the node was touched; 0 if it is not monitored. */
  silenceOf(nodeId: string): Millis {
    const now = this.#clock.now();
    return now - (this.#nodes.get(nodeId)?.lastSeen ?? now);
  }

  /** Stops monitoring the node. */
  forget(nodeId: string): void {
    this.#nodes.get(nodeId)?.timer.cancel();
    this.#nodes.delete(nodeId);
  }

  stop(): void {
    for (const { timer } of this.#nodes.values()) timer.cancel();
    this.#nodes.clear();
  }

  #arm(nodeId: string, ms: Millis): Timer {
    return this.#clock.after(ms, () => this.#check(nodeId));
  }

  #check(nodeId: string): void {
    const timeout = this.#nodes.get(nodeId);
    if (!timeout) return;
    const now = this.#clock.now();
    // This process was suspended, or the clock was changed: heartbeats may have been missed for that reason, so the
    // node gets its full grace period again.
    if (now - timeout.due > this.#period() || timeout.lastSeen > now) timeout.lastSeen = now;
    const left = timeout.lastSeen + timeout.grace - now;
    if (left > 0) {
      timeout.due = now + left;
      timeout.timer = this.#arm(nodeId, left);
      return;
    }
    this.#nodes.delete(nodeId);
    this.#onTimeout(nodeId);
  }
}
