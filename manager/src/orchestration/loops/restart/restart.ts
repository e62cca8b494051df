import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Cause, CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { updatePlanOf, versionOf } from "../../../state/feature-state/mod.ts";
import {
  type ChangeSet,
  isDown,
  isFinished,
  isJob,
  isLive,
  isOfCurrentRun,
  isPerNode,
  isUnavailable,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { fitsSpec } from "../../scheduler/mod.ts";
import { createTasks, newCause, setDesiredState } from "../actions.ts";
import { changedTasks } from "../changed-services.ts";
import { sharesAddress } from "../kept-addresses.ts";
import type { Loop, LoopContext } from "../loop.ts";
import {
  backoffAfter,
  mayRestart,
  restartDelay,
  restartsBefore,
  stopDeadline,
  wasStopped,
} from "../restart-policy.ts";
import { byAge, tasksInSlot } from "../slots.ts";
import { lacksCapacityForBoth } from "../successors.ts";
import { updateSettings } from "../update-settings.ts";

const MAY_BE_SURPLUS: ReadonlySet<CauseKind | undefined> = new Set([
  CauseKind.CAUSE_RESTART,
  CauseKind.CAUSE_NODE_DRAINED,
  CauseKind.CAUSE_NODE_UNFIT,
]);

/** Replaces finished tasks as the restart policy allows, and starts waiting tasks when their delay is over. */
export const restart: Loop = (view, changed, context) => {
  const actions = endedTasks(view, changed).flatMap((task) => replace(view, task, context));
  const waiting = waitingTasks(view, context.now);
  const superseded = new Set(waiting.ready.flatMap((task) => supersededBy(view, task)));
  const starting = waiting.ready.map(({ id }) => id).filter((id) => !superseded.has(id));
  actions.push(
    ...setDesiredState([...superseded], TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_UPDATE)),
    ...setDesiredState(starting, TaskState.TASK_STATE_RUNNING),
    ...setDesiredState(waiting.surplus, TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_SURPLUS)),
  );
  return { actions, wakeAt: waiting.next };
};

function endedTasks(view: StoreView, changed: ChangeSet): TaskRecord[] {
  // A task that ended while it waited is replaced only when its delay is over, so that restarts are not faster than the
  // policy allows.
  const ended = (task: TaskRecord) =>
    isFinished(task) && isWanted(task) && task.desiredState !== TaskState.TASK_STATE_READY;
  return changedTasks(view, changed).filter(ended).toArray();
}

function replace(view: StoreView, task: TaskRecord, { now, newId }: LoopContext): Action[] {
  const service = versionOf(view, task);
  if (!service || (isJob(service) && task.state === TaskState.TASK_STATE_COMPLETE)) return [];
  const stop = setDesiredState([task.id], TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_ENDED));
  const slot = tasksInSlot(view, service, task);
  if (isJob(service) && !isOfCurrentRun(service, task)) return stop;
  const replaced = slot.some((t) => isWanted(t) && byAge(t, task) > 0);
  if (replaced || service.stopped || !mayRestart(service, slot, task, now)) return stop;
  // The update replaces the remaining task of the slot.
  if (task.specVersion !== service.specVersion && slot.some(isLive)) return stop;
  if (isPerNode(service) && isUnavailable(view.node(task.nodeId))) return stop;
  const replacement = {
    id: newId(),
    slot: task.slot,
    nodeId: isPerNode(service) ? task.nodeId : "",
    desiredState: TaskState.TASK_STATE_READY,
  };
  return [
    ...stop,
    ...createTasks(service.id, [replacement], restartCause(service, task), service.oldVersion),
  ];
}

/** The cause for the replacement of a finished task. `count` is the number of restarts of the same spec version. */
function restartCause(service: Service, ended: TaskRecord): Cause {
  const count = restartsBefore(ended) + (wasStopped(ended) ? 0 : 1);
  return newCause(CauseKind.CAUSE_RESTART, {
    subject: ended.id,
    detail: ended.err,
    count: ended.specVersion === service.specVersion ? count : 0,
    backoff: backoffAfter(service, ended),
  });
}

/** Waiting tasks that may start now, those that are no longer needed, and when the next one may start. */
function waitingTasks(view: StoreView, now: Millis) {
  const ready: TaskRecord[] = [];
  const surplus: string[] = [];
  let next = Number.POSITIVE_INFINITY;
  for (const task of view.recordsWaiting()) {
    const at = startTimeOf(view, task);
    if (at <= now && needsOwnAddress(view, task)) surplus.push(task.id);
    else if (at <= now) ready.push(task);
    else if (isSurplus(view, task)) surplus.push(task.id);
    else next = Math.min(next, at);
  }
  return { ready, surplus, next };
}

/** Whether the task has the address of a predecessor for which it no longer waits. The slot then gets another task. */
function needsOwnAddress(view: StoreView, task: TaskRecord): boolean {
  const service = view.service(task.serviceId);
  return service !== undefined && sharesAddress(task, predecessorsOf(view, service, task));
}

/**
 * The ids of earlier live tasks that `task` did not wait for, because they have no node that could run them. Unless versions
 * may overlap, they must never start: a node lets two wanted tasks share a volume.
 */
function supersededBy(view: StoreView, task: TaskRecord): string[] {
  const service = view.service(task.serviceId)!;
  if (isFinished(task) || updateSettings(service, updatePlanOf(view, service)).startFirst) return [];
  return predecessorsOf(view, service, task).flatMap((other) => (isLive(other) ? [other.id] : []));
}

/**
 * The tasks that precede a waiting task in its slot. Age is not enough: creation times tie while the leader's clock is behind.
 */
function predecessorsOf(view: StoreView, service: Service, task: TaskRecord): TaskRecord[] {
  return tasksInSlot(view, service, task).filter(
    (other) => byAge(other, task) < 0 || other.desiredState > TaskState.TASK_STATE_READY,
  );
}

/** Whether a waiting task is unnecessary because its predecessor stays: a rollback kept it, or its node is suitable again. */
function isSurplus(view: StoreView, task: TaskRecord): boolean {
  const service = view.service(task.serviceId);
  if (!service || !MAY_BE_SURPLUS.has(task.madeBy?.kind)) return false;
  const isActive = (other: TaskRecord) =>
    isLive(other) &&
    other.state >= TaskState.TASK_STATE_ASSIGNED &&
    other.specVersion === task.specVersion &&
    !isUnavailable(view.node(other.nodeId)) &&
    fitsSpec(other.spec, view.node(other.nodeId)!);
  return predecessorsOf(view, service, task).some(isActive);
}

/** When a waiting task may start; infinite while another task of its slot has to run instead. */
export function startTimeOf(view: StoreView, task: TaskRecord): Millis {
  const service = view.service(task.serviceId);
  if (!service) return Number.POSITIVE_INFINITY;
  let at = task.createdAt + restartDelay(service, task);
  if (isFinished(task)) return at;
  const plan = updatePlanOf(view, service);
  if (plan.isHeld && task.specVersion === service.specVersion) return Number.POSITIVE_INFINITY;
  const startFirst =
    updateSettings(service, plan).startFirst &&
    !lacksCapacityForBoth(service, tasksInSlot(view, service, task));
  for (const other of predecessorsOf(view, service, task)) {
    if (isLive(other) && [task.specVersion, service.specVersion].includes(other.specVersion))
      return Number.POSITIVE_INFINITY;
    if (isFinished(other) || other.state < TaskState.TASK_STATE_ASSIGNED || isDown(view.node(other.nodeId)))
      continue;
    if (isWanted(other)) {
      // With start-first, the new task runs beside the old one.
      if (startFirst && other.specVersion !== task.specVersion) continue;
      return Number.POSITIVE_INFINITY;
    }
    at = Math.max(at, stopDeadline(other));
  }
  return at;
}
