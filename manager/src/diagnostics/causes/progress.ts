import type { Millis } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { restartConditionOf } from "@creel/shared/stack";
import { byAge, type SlotKey } from "../../orchestration/loops/slots.ts";
import { fitsSpec } from "../../orchestration/scheduler/mod.ts";
import { expectedReplicas, updatePlanOf } from "../../state/feature-state/mod.ts";
import {
  acceptsTasks,
  isAwaited,
  isDown,
  isJob,
  isLive,
  isOfCurrentRun,
  isPaused,
  isPerNode,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";

/** A task whose health check has not passed after this time counts as started. Until then it gets no connections. */
export const STARTED_MS = 5_000;

/** The tasks of a job's current run, or of another service's current spec. */
export function currentTasks(view: StoreView, service: Service): TaskRecord[] {
  const isCurrent = (task: TaskRecord) =>
    isJob(service) ? isOfCurrentRun(service, task) : task.specVersion === service.specVersion;
  return view.recordsOfService(service.id).filter(isCurrent);
}

/** How far the slots of a service have come with its current spec. */
export class Progress {
  /** Those of the current spec or run, the oldest first. */
  readonly tasks: TaskRecord[];
  /** The number of slots; of a job: completions. */
  readonly wanted: number;
  /** Tasks of an earlier spec that are still to run, except those that the plan or a paused node keeps. */
  readonly outdated: TaskRecord[];
  /** Tasks that have been told to stop, on nodes that will report it. */
  readonly stopping: TaskRecord[];
  /** A task that was ready when its node was last heard from. The node either returns or is soon taken for down. */
  readonly unheard: TaskRecord | undefined;
  readonly #service: Service;
  readonly #now: Millis;

  /** With `only`, it looks at these tasks alone, whatever their spec, and at their slots. */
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
    this.stopping = all.filter(
      (task) => !isWanted(task) && occupiesNode(task) && !isDown(view.node(task.nodeId)),
    );
    this.unheard = this.tasks.find((task) => {
      const node = view.node(task.nodeId);
      return node !== undefined && isAwaited(node) && isTaskReady(task);
    });
  }

  /** The number of slots whose task has been ready for so long, or has completed. */
  readyFor(ms: Millis): number {
    return this.#count((task) => this.#isReadyFor(task, ms));
  }

  /** The number of slots whose process runs, though it may not be ready, or has completed. */
  get started(): number {
    return this.#count(
      (task) =>
        this.#isReadyFor(task, 0) ||
        (isLive(task) &&
          task.state === TaskState.TASK_STATE_STARTING &&
          this.#now - task.updatedAt >= STARTED_MS),
    );
  }

  /** The number of slots whose task has done its work, and is not restarted. */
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
    return this.#isComplete(task) || (isTaskReady(task) && this.#now - task.runningSince >= ms);
  }
}

/** Whether the task runs and is to go on, and its node has found nothing wrong with it. */
export function isTaskReady(task: TaskRecord): boolean {
  return isLive(task) && task.state === TaskState.TASK_STATE_RUNNING && task.err === "";
}

function wantedCount(view: StoreView, service: Service): number {
  const { mode, task } = service.spec;
  if (mode?.$case === "replicated") return expectedReplicas(view, service);
  if (mode?.$case === "replicatedJob") return mode.value.totalCompletions;
  return view.nodes().filter((node) => acceptsTasks(node) && task && fitsSpec(task, node)).length;
}
