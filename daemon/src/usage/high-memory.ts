import type { Millis } from "@creel/shared";
import type { HighMemoryTasks } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { ContainerCounters } from "./counters.ts";

/** Fractions of the memory limit. The hysteresis keeps a task at the threshold from making the node's description flap. */
const THRESHOLD = { enter: 0.9, exit: 0.85 };
const SUSTAINED_MS = 2 * 60_000;
const MAX_TASKS = 100;

type Reading = Pick<ContainerCounters, "labels" | "unreclaimable" | "memoryLimit">;

/** Finds the tasks that stay near their memory limit. */
export class HighMemory {
  #since = new Map<string, Millis>();
  #taskIds: string[] = [];

  /** Records one sample of all running tasks. */
  record(containers: Reading[], now: Millis): void {
    const since = new Map<string, Millis>();
    for (const { labels, unreclaimable, memoryLimit } of containers) {
      const id = labels[TASK_LABEL];
      if (!id) continue;
      const threshold = this.#taskIds.includes(id) ? THRESHOLD.exit : THRESHOLD.enter;
      if (unreclaimable > threshold * memoryLimit) since.set(id, this.#since.get(id) ?? now);
    }
    this.#since = since;
    const sustained = [...since].flatMap(([id, time]) => (now - time >= SUSTAINED_MS ? id : []));
    this.#taskIds = sustained.sort().slice(0, MAX_TASKS);
  }

  /** For the node's description. */
  list(): HighMemoryTasks | undefined {
    return this.#taskIds.length > 0 ? { taskIds: this.#taskIds } : undefined;
  }
}
