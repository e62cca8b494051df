import { Semaphore } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";

/** Enough to keep a large machine busy. Thousands at once would leave the engine no time for other services. */
const MAX_CONCURRENT = 32;

/** Limits how many tasks of each service create, start or remove their containers concurrently. */
export class ServiceThrottle {
  readonly #queues = new Map<string, { semaphore: Semaphore; users: number }>();

  /** Runs a task's step when a slot is free, or as soon as `bypass` aborts. */
  async run<T>(task: Task, step: () => Promise<T>, bypass?: AbortSignal): Promise<T> {
    // a pull that hangs must not hold up the update that replaces its image
    const key = `${task.serviceId} ${task.spec?.container?.image}`;
    const queue = this.#queues.get(key) ?? { semaphore: new Semaphore(MAX_CONCURRENT), users: 0 };
    this.#queues.set(key, queue);
    queue.users++;
    try {
      return await queue.semaphore.run(step, bypass);
    } catch (error) {
      if (bypass?.aborted && error === bypass.reason) return await step();
      throw error;
    } finally {
      if (--queue.users === 0) this.#queues.delete(key);
    }
  }
}
