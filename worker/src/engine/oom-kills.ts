import { type Clock, dropOldest } from "@creel/shared";
import type { OomKill, OomKills } from "@creel/shared/gen/cluster/v1/objects.ts";
import { SERVICE_LABEL, TASK_LABEL } from "@creel/shared/task-template";
import { wasAtLimit } from "./kernel-log.ts";

/** How long a kill is reported, which is also how long it shows as a problem. */
const RECENT_MS = 60 * 60_000;
/** How long the cause of a kill is looked for. The event of a cgroup can precede the line in the kernel's log. */
const LOG_DELAY_MS = 60_000;
const MAX_SERVICES = 100;

/** The recent OOM kills in this node's tasks. A task may survive one, so its status would not show it. */
export class RecentOomKills {
  readonly #clock: Pick<Clock, "now">;
  readonly #byService = new Map<string, OomKill>();
  /** The containers of the kills whose cause is still looked for in the kernel's log. */
  readonly #unexplained = new WeakMap<OomKill, string>();
  readonly #readRecords: () => string[];

  constructor(clock: Pick<Clock, "now">, readRecords: () => string[]) {
    this.#readRecords = readRecords;
    this.#clock = clock;
  }

  /** Records a kill in the container with these labels, if that is a task's. */
  record(containerId: string, labels: Record<string, string>, timeNanos: string): void {
    const [serviceId, taskId] = [labels[SERVICE_LABEL], labels[TASK_LABEL]];
    if (!serviceId || !taskId) return;
    this.#byService.delete(serviceId);
    const kill = { serviceId, taskId, time: Math.floor(Number(timeNanos) / 1e6) };
    this.#byService.set(serviceId, kill);
    this.#unexplained.set(kill, containerId);
    dropOldest(this.#byService, MAX_SERVICES);
  }

  /** For the node's description. */
  list(): OomKills | undefined {
    const now = this.#clock.now();
    const kills = [...this.#byService.values()].filter(({ time }) => Math.abs(now - time) < RECENT_MS);
    let records: string[] | undefined;
    for (const kill of kills) {
      const containerId = this.#unexplained.get(kill);
      if (containerId === undefined) continue;
      records ??= this.#readRecords();
      kill.atLimit = wasAtLimit(records, containerId);
      if (kill.atLimit !== undefined || Math.abs(now - kill.time) >= LOG_DELAY_MS)
        this.#unexplained.delete(kill);
    }
    return kills.length > 0 ? { kills } : undefined;
  }
}
