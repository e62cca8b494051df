import { type Logger, type Millis, messageOf, sleep } from "@creel/shared";
import type { OwnTasks } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { DEFAULT_GRACE_SECONDS } from "@creel/shared/grace-period";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { Engine } from "../dependencies.ts";
import { EngineCalls } from "./engine-calls.ts";
import type { RunnerEnvironment, TaskEnvironment } from "./environment.ts";
import { checkMountDisks } from "./places.ts";
import { TaskRunner } from "./task.ts";
import { ServiceThrottle } from "./throttle.ts";

/** Time allowed for reporting the containers that exited before the worker's start. */
const ENDED_TIMEOUT_MS = 2_000;
/** How long `states` caches the container list. */
const LIST_CACHE_MS = 1_000;

/** Runs this node's tasks. */
export class Tasks {
  readonly #env: RunnerEnvironment;
  readonly #engine: Engine;
  readonly #logger: Logger;
  readonly #runners = new Map<string, TaskRunner>();
  /** Containers from before the worker's start, by task id, until an assignment contains the task. */
  readonly #adopted = new Map<string, Container>();
  #listed: { at: Millis; containers: Container[] } | undefined;

  constructor(env: TaskEnvironment) {
    this.#env = {
      ...env,
      calls: new EngineCalls(env),
      throttle: new ServiceThrottle(),
      intentOf: ({ spec }) => this.#runners.get(spec?.labels[TASK_LABEL] ?? "")?.intent ?? "stopping",
      ownerOf: (containerId, taskId) =>
        this.#runners
          .entries()
          .find(([id, runner]) => id !== taskId && runner.containerId === containerId)?.[1],
    };
    this.#engine = env.engine;
    this.#logger = env.logger;
  }

  /** Finds the containers of existing tasks; to be called once, before the first assignment. */
  async adoptContainers(): Promise<void> {
    for (const container of await this.#engine.containersWithLabel(TASK_LABEL)) {
      const id = container.spec?.labels[TASK_LABEL];
      if (id !== undefined) this.#adopted.set(id, container);
    }
    for (const id of (await this.#env.files?.tasks()) ?? [])
      if (!this.#adopted.has(id)) await this.#env.files!.remove(id);
  }

  /** Restarts a container that a shutdown interrupted. Call only before the first assignment, which then adopts or removes it. */
  async resume(taskId: string): Promise<void> {
    const container = this.#adopted.get(taskId);
    if (!container?.state?.interrupted || container.state.status !== "exited") return;
    if (await checkMountDisks(this.#env, container.spec.mounts)) return;
    try {
      await this.#engine.startContainer(container.id);
      this.#adopted.set(taskId, await this.#engine.inspectContainer(container.id));
      this.#listed = undefined;
    } catch (error) {
      this.#logger.warn({ task: taskId, error: messageOf(error) }, "cannot resume a task without a leader");
    }
  }

  /** Lists the running and completed tasks, except those being stopped. Cached, because reconnect attempts are frequent. */
  async states(): Promise<OwnTasks> {
    const at = this.#env.clock.now();
    if (!this.#listed || Math.abs(at - this.#listed.at) >= LIST_CACHE_MS)
      this.#listed = { at, containers: await this.#engine.containersWithLabel(TASK_LABEL) };
    const tasks: OwnTasks = { running: [], completed: [] };
    for (const { spec, state } of this.#listed.containers) {
      const id = spec?.labels[TASK_LABEL] ?? "";
      if (this.#runners.get(id)?.intent === "stopping") continue;
      if (state?.status === "running" || state?.status === "paused") tasks.running.push(id);
      else if (state?.status === "exited" && state.exitCode === 0 && !state.interrupted)
        tasks.completed.push(id);
    }
    return tasks;
  }

  /** Starts or updates a task. */
  set(task: Task): void {
    const runner = this.#runners.get(task.id);
    if (runner !== undefined) {
      runner.update(task);
      return;
    }
    this.#runners.set(task.id, new TaskRunner(this.#env, task, this.#adopted.get(task.id)));
    this.#adopted.delete(task.id);
  }

  /** Stops and removes the task's container in the background. */
  remove(taskId: string): void {
    const orphan = this.#adopted.get(taskId);
    this.#adopted.delete(taskId);
    if (orphan) void this.#removeOrphan(orphan);
    const runner = this.#runners.get(taskId);
    if (runner === undefined) return;
    this.#runners.delete(taskId);
    runner
      .remove()
      .catch((error: unknown) =>
        this.#logger.warn({ task: taskId, error: messageOf(error) }, "could not remove a task"),
      );
  }

  /** Removes all tasks except these, and containers of tasks that no longer exist. */
  retain(taskIds: ReadonlySet<string>): void {
    for (const id of [...this.#runners.keys(), ...this.#adopted.keys()])
      if (!taskIds.has(id)) this.remove(id);
  }

  async #removeOrphan({ id, spec }: Container): Promise<void> {
    const { calls } = this.#env;
    const grace = spec?.stopTimeoutSeconds ?? DEFAULT_GRACE_SECONDS;
    await calls.retryForever("stop", id, () => this.#engine.stopContainer(id, grace));
    await calls.retryForever("remove", id, () => this.#engine.removeContainer(id));
    // leftovers are removed at the next start
    await this.#env.files?.remove(spec.labels[TASK_LABEL]!).catch(() => {});
  }

  /**
   * Resolves when the tasks whose containers ended before the worker's start, for example because the machine has
   * rebooted, have reported that; or after a short wait.
   */
  async endedTasksReported(): Promise<void> {
    const ended = [...this.#runners.values()].filter((runner) => runner.hadEnded);
    if (ended.length === 0) return;
    const timer = new AbortController();
    const timeout = sleep(this.#env.clock, ENDED_TIMEOUT_MS, timer.signal);
    await Promise.race([Promise.all(ended.map((runner) => runner.done)), timeout]);
    timer.abort();
  }

  /** The container's state or health may have changed. */
  onContainerChange(containerId: string): void {
    for (const runner of this.#runners.values())
      if (runner.containerId === containerId) runner.onContainerChange();
  }

  /** The container's listeners may have changed. */
  onListenersChange(containerId: string): void {
    for (const runner of this.#runners.values())
      if (runner.containerId === containerId) runner.listeners.refresh();
  }

  /** The container of a task; undefined if the task is not on this node or has no container yet. */
  containerOf(taskId: string): string | undefined {
    return this.#runners.get(taskId)?.containerId || undefined;
  }
}
