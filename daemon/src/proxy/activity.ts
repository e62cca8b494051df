import type { Clock } from "@creel/shared";
import type { ActivityReport, Demand, ServiceActivity } from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { ProxyProcess } from "./process.ts";

const MAX_WAIT_MS = 60_000;

type Process = Pick<ProxyProcess, "activity" | "demand">;

/** Reports each service's request activity to the leader. Retired proxies are included: they hold the oldest WebSockets. */
export class NodeActivity {
  readonly #processes: () => readonly Process[];
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();

  constructor(processes: () => readonly Process[], clock: Clock) {
    this.#processes = processes;
    this.#clock = clock;
  }

  async report(serviceIds: string[]): Promise<ActivityReport> {
    const services: ActivityReport["services"] = {};
    for (const report of await Promise.all(this.#processes().map((each) => each.activity(serviceIds))))
      for (const [id, activity] of Object.entries(report)) services[id] = sum(activity, services[id]);
    return { services, isComplete: true };
  }

  /** To be called when the demand of a process has changed. */
  changed(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Long poll: resolves when a scaled-to-zero service gets a request in a sleep period not yet in `known`, or after `waitMs`. */
  awaitDemand(known: Demand | undefined, waitMs: number): Promise<Demand> {
    return new Promise((resolve) => {
      const respond = (): void => {
        timer.cancel();
        this.#listeners.delete(check);
        resolve(this.#demand());
      };
      const check = (): void => {
        if (Object.entries(this.#demand().sleeps).some(([id, sleep]) => known?.sleeps[id] !== sleep))
          respond();
      };
      const timer = this.#clock.after(Math.min(waitMs, MAX_WAIT_MS), respond);
      this.#listeners.add(check);
      check();
    });
  }

  #demand(): Demand {
    const sleeps: Demand["sleeps"] = {};
    for (const { demand } of this.#processes())
      for (const [id, sleep] of Object.entries(demand)) sleeps[id] = Math.max(sleep, sleeps[id] ?? 0);
    return { sleeps };
  }
}

function sum(one: ServiceActivity, other: ServiceActivity | undefined): ServiceActivity {
  if (!other) return one;
  return {
    inFlight: one.inFlight + other.inFlight,
    relayed: one.relayed + other.relayed,
    busy: one.busy + other.busy,
    idle: Math.min(one.idle, other.idle),
    sleep: one.sleep === other.sleep ? one.sleep : 0,
    isDemanded: one.isDemanded || other.isDemanded,
  };
}
