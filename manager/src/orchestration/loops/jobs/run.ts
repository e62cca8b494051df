// The state of a job's current run: which tasks it still needs, and how it has ended.
import type { Millis } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasSchedule, isDormantJob } from "@creel/shared/schedule";
import {
  acceptsTasks,
  isDown,
  isOfCurrentRun,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { fitsSpec } from "../../scheduler/mod.ts";
import { remainingTaskQuota } from "../fill-slots.ts";
import { exitedOnItsOwn, mayRestart, runsOnce } from "../restart-policy.ts";
import { type SlotKey, slotsOf } from "../slots.ts";

/** Whether the task is active. That includes failed tasks that the restart loop has yet to replace. */
export function isActive(task: TaskRecord): boolean {
  return isWanted(task) && task.state !== TaskState.TASK_STATE_COMPLETE;
}

/** Whether the task's container may still be running on a node that is not down. */
export function mayStillBeRunning(view: StoreView, task: TaskRecord): boolean {
  return occupiesNode(task) && !isDown(view.node(task.nodeId));
}

/** The tasks of the current run by slot, oldest first. */
export function currentSlots(view: StoreView, job: Service): Map<SlotKey, TaskRecord[]> {
  const slots = slotsOf(view, job);
  for (const [key, tasks] of slots) {
    const current = tasks.filter((task) => isOfCurrentRun(job, task));
    if (current.length > 0) slots.set(key, current);
    else slots.delete(key);
  }
  return slots;
}

/** Whether a run has begun, and is yet to get its first task. */
export function lacksFirstTask(view: StoreView, job: Service): boolean {
  if (isDormantJob(job) || view.recordsOfService(job.id).some((task) => isOfCurrentRun(job, task)))
    return false;
  const { iteration, schedule } = job.jobStatus ?? {};
  const isOpen = schedule?.runs.some((run) => run.iteration === iteration && run.endedAt === 0);
  return (isOpen || !hasSchedule(job.spec)) && emptySlots(view, job, new Map(), 0).length > 0;
}

/** The slots that need a task now: numbers for a replicated job, node ids for a global one. */
export function emptySlots(
  view: StoreView,
  job: Service,
  slots: Map<SlotKey, TaskRecord[]>,
  now: Millis,
): SlotKey[] {
  const isEmpty = (key: SlotKey) => !isBusyOrDone(job, slots.get(key) ?? [], now);
  const { mode } = job.spec;
  if (mode?.$case !== "replicatedJob") {
    const suitable = view.nodes().filter((node) => acceptsTasks(node) && fitsSpec(job.spec.task, node));
    return suitable.map(({ id }) => id).filter(isEmpty);
  }
  const { totalCompletions, maxConcurrent } = mode.value;
  const active = [...slots].filter(
    ([slot, tasks]) => Number(slot) < totalCompletions && tasks.some(isActive),
  );
  const empty: number[] = [];
  const activeTasks = active.flatMap(([, tasks]) => tasks);
  const limit = Math.min(maxConcurrent - active.length, remainingTaskQuota(job, activeTasks));
  for (let slot = 0; slot < totalCompletions && empty.length < limit; slot++)
    if (isEmpty(slot)) empty.push(slot);
  return empty;
}

/**
 * The result of the current run; undefined while it is in progress. `failed` is the last task of a slot that did not complete.
 */
export function resultOfRun(
  view: StoreView,
  job: Service,
  now: Millis,
): { tasks: TaskRecord[]; failed: TaskRecord | undefined } | undefined {
  const slots = currentSlots(view, job);
  const tasks = [...slots.values()].flat();
  if (tasks.some((task) => isActive(task) || mayStillBeRunning(view, task))) return undefined;
  if (emptySlots(view, job, slots, now).length > 0) return undefined;
  const isComplete = (task: TaskRecord) => task.state === TaskState.TASK_STATE_COMPLETE;
  return { tasks, failed: [...slots.values()].find((slot) => !slot.some(isComplete))?.at(-1) };
}

/**
 * Whether the slot needs no new task in this run: one is running or has completed, or the restart policy does not allow replacing
 * the failed one.
 */
function isBusyOrDone(job: Service, tasks: TaskRecord[], now: Millis): boolean {
  if (tasks.some((t) => isActive(t) || t.state === TaskState.TASK_STATE_COMPLETE)) return true;
  // an assigned task may have done its work, even if its node never reported that
  if (runsOnce(job)) return tasks.some((t) => t.state >= TaskState.TASK_STATE_ASSIGNED);
  const last = tasks.at(-1);
  return last !== undefined && exitedOnItsOwn(last) && !mayRestart(job, tasks, last, now);
}
