import type { Millis } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { restartConditionOf } from "@creel/shared/stack";
import { mayStillBeRunning } from "../../orchestration/loops/jobs/run.ts";
import { byAge, type SlotKey } from "../../orchestration/loops/slots.ts";
import { fitsSpec } from "../../orchestration/scheduler/mod.ts";
import { canaryReplicas, expectedReplicas, updatePlanOf } from "../../state/feature-state/mod.ts";
import {
  acceptsTasks,
  acceptsTraffic,
  isAwaited,
  isJob,
  isLive,
  isOfCurrentRun,
  isPaused,
  isPerNode,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";

/** A task whose health check has not passed after this time counts as started. Until then it gets no connections. */
export const STARTED_MS = 5_000;

/** Whether the task belongs to a job's current run, or to another service's current spec. */
export function isCurrentTask(service: Service, task: TaskRecord): boolean {
  return isJob(service) ? isOfCurrentRun(service, task) : task.specVersion === service.specVersion;
}

export function currentTasks(view: StoreView, service: Service): TaskRecord[] {
  return view.recordsOfService(service.id).filter((task) => isCurrentTask(service, task));
}

/** The progress of a service's slots towards its current spec. */
export class Progress {
  /** Tasks of the current spec or job run, oldest first. */
  readonly tasks: TaskRecord[];
  /** The desired number of slots, which for a canary are those of its share, or of completions for a job. */
  readonly wanted: number;
  /** Live tasks of an earlier spec, except those retained by the update plan or on a paused node. */
  readonly outdated: TaskRecord[];
  /** Tasks that are shutting down on nodes that are not down. */
  readonly stopping: TaskRecord[];
  /** A task that was ready at its node's last contact. The node will either reconnect or soon be marked down. */
  readonly unconfirmedTask: TaskRecord | undefined;
  readonly #service: Service;
  readonly #now: Millis;

  /** If `only` is given, considers just those tasks and their slots, regardless of spec version. */
  constructor(view: StoreView, service: Service, now: Millis, only?: TaskRecord[]) {
    const all = only ? [] : view.recordsOfService(service.id);
    this.#service = service;
    this.#now = now;
    this.tasks = (only ?? currentTasks(view, service)).toSorted(byAge);
    this.wanted = only ? this.#count(() => true) : wantedCount(view, service);
    const { keptTask } = updatePlanOf(view, service);
    const isKept = ({ id, nodeId }: TaskRecord) =>
      id === keptTask || (isPerNode(service) && isPaused(view.node(nodeId)));
    this.outdated = isJob(service)
      ? []
      : all.filter((task) => isLive(task) && task.specVersion !== service.specVersion && !isKept(task));
    this.stopping = all.filter((task) => !isWanted(task) && mayStillBeRunning(view, task));
    this.unconfirmedTask = this.tasks.find((task) => {
      const node = view.node(task.nodeId);
      return node !== undefined && isAwaited(node) && acceptsTraffic(task);
    });
  }

  /** The number of slots whose task has been ready for at least `ms`, or has completed. */
  readyFor(ms: Millis): number {
    return this.#count((task) => this.#isReadyFor(task, ms));
  }

  /** The number of slots whose process runs, though it may not be ready, or has completed. */
  get started(): number {
    const awaitsHealthCheck = (task: TaskRecord) =>
      isLive(task) &&
      task.state === TaskState.TASK_STATE_STARTING &&
      this.#now - task.updatedAt >= STARTED_MS;
    return this.#count((task) => this.#isReadyFor(task, 0) || awaitsHealthCheck(task));
  }

  /** The number of slots whose task has completed and will not be restarted. */
  get completed(): number {
    return this.#count((task) => this.#isComplete(task));
  }

  slotOf(task: TaskRecord): SlotKey {
    return isPerNode(this.#service) ? task.nodeId : task.slot;
  }

  #count(test: (task: TaskRecord) => boolean): number {
    return new Set(this.tasks.filter(test).map((task) => this.slotOf(task))).size;
  }

  #isComplete({ state }: TaskRecord): boolean {
    if (state !== TaskState.TASK_STATE_COMPLETE) return false;
    return isJob(this.#service) || restartConditionOf(this.#service.spec) !== "any";
  }

  #isReadyFor(task: TaskRecord, ms: Millis): boolean {
    return this.#isComplete(task) || (acceptsTraffic(task) && this.#now - task.runningSince >= ms);
  }
}

function wantedCount(view: StoreView, service: Service): number {
  const { mode, task } = service.spec;
  if (service.stopped) return 0;
  if (mode?.$case === "replicated") return canaryReplicas(view, service) ?? expectedReplicas(view, service);
  if (mode?.$case === "replicatedJob") return mode.value.totalCompletions;
  return view.nodes().filter((node) => acceptsTasks(node) && task && fitsSpec(task, node)).length;
}
