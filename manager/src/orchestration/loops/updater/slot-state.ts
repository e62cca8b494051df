import { type Millis, maxOf } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  acceptsTraffic,
  isFinished,
  isLive,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { mayStillBeRunning } from "../jobs/run.ts";
import { type StartWait, startWait } from "../readiness/start-waits.ts";
import { endedWithin, exitedOnItsOwn, isRecycled } from "../restart-policy.ts";
import type { SlotKey } from "../slots.ts";
import { lacksCapacityForBoth } from "../successors.ts";
import type { UpdateSettings } from "../update-settings.ts";

/** The update moves on to other slots after a new task has been unschedulable for this long. */
const UNPLACED_TIMEOUT = 5_000;

/** The progress of the update in one slot. */
export interface SlotState {
  key: SlotKey;
  /** Live tasks of other spec versions. */
  old: TaskRecord[];
  /** The wanted task of the current spec version. */
  replacement: TaskRecord | undefined;
  /** The old tasks stop before the replacement starts. */
  stopsFirst: boolean;
  /** Whether the replacement is ready and, in a supervised update, is cleared for traffic. */
  isReplaced: boolean;
  /** Why the replacement is not ready, if that fails the update at a deadline. */
  wait: StartWait | undefined;
  /** The first task created during the update that exited on its own; a recycled worker only if there is no other. */
  ended: TaskRecord | undefined;
  /** Until when the update waits for a new task that no node can run; infinite unless that is the case. */
  unplacedUntil: Millis;
  /** The deadline of `wait`. Infinite in a supervised update, whose deployment applies it. */
  waitsUntil: Millis;
}

/** State shared by all slots of an update. */
export interface UpdateContext {
  service: Service;
  since: Millis;
  settings: UpdateSettings;
  /** In a supervised update: the new tasks that are ready and cleared. */
  cleared: ReadonlySet<TaskRecord> | undefined;
}

/** Evaluates a slot's tasks (oldest first); undefined if none is wanted. */
export function readSlot(
  view: StoreView,
  { service, since, settings, cleared }: UpdateContext,
  key: SlotKey,
  tasks: TaskRecord[],
): SlotState | undefined {
  if (!tasks.some(isWanted)) return undefined;
  const current = tasks.filter((t) => t.specVersion === service.specVersion);
  const replacement = current.findLast((t) => isWanted(t));
  const exited = current.filter((t) => isFinished(t) && exitedOnItsOwn(t) && t.createdAt >= since);
  const starting = replacement && startWait(view, service, replacement);
  const wait = starting?.failsUpdate ? starting : undefined;
  return {
    key,
    old: tasks.filter((t) => t.specVersion !== service.specVersion && isLive(t)),
    replacement,
    stopsFirst: !settings.startFirst || lacksCapacityForBoth(service, tasks),
    isReplaced:
      replacement !== undefined && acceptsTraffic(replacement) && (cleared?.has(replacement) ?? true),
    wait,
    ended: exited.find((t) => !isRecycled(service, t)) ?? exited[0],
    unplacedUntil: unplacedUntil(view, tasks, replacement),
    waitsUntil: wait && !cleared ? wait.until : Number.POSITIVE_INFINITY,
  };
}

function unplacedUntil(view: StoreView, tasks: TaskRecord[], replacement: TaskRecord | undefined): Millis {
  if (!replacement || !isUnplaced(replacement)) return Number.POSITIVE_INFINITY;
  // The resources of a task that is stopping may be what the new one needs.
  if (tasks.some((t) => mayStillBeRunning(view, t) && !isWanted(t))) return Number.POSITIVE_INFINITY;
  const changeTimes = tasks.map((t) => t.updatedAt);
  return maxOf(changeTimes, replacement.statusAt) + UNPLACED_TIMEOUT;
}

/** Whether the slot still has to be updated. If the new task has failed once, the slot keeps its old task. */
export function needsUpdate(slot: SlotState): boolean {
  return slot.replacement === undefined && slot.old.length > 0 && !slot.ended;
}

/** Whether the slot is not updated, or not completely. */
export function isIncomplete(slot: SlotState): boolean {
  return slot.old.length > 0 && (slot.replacement !== undefined || !slot.ended);
}

/**
 * Until when the slot counts towards the update's parallelism: until `delay` after the new task started running, or
 * until it has failed once, or no node can run it, or it misses its deadline.
 */
export function busyUntil(slot: SlotState, delay: Millis, keepsOld = false): Millis {
  if (!slot.replacement) return 0;
  if ((slot.old.length === 0 || keepsOld) && slot.isReplaced) return slot.replacement.runningSince + delay;
  return slot.ended ? 0 : Math.min(slot.unplacedUntil, slot.waitsUntil);
}

/** Whether the slot's new task ended within the update's monitoring period. */
export function hasFailedUpdate({ ended }: SlotState, monitor: Millis): boolean {
  return ended !== undefined && endedWithin(ended, monitor);
}

/**
 * Whether the old tasks can be stopped: when the new task is prepared (stop-first) or ready (start-first). Old tasks that have no
 * node themselves need not wait for a new one that has none.
 */
export function mayStopOld(slot: SlotState, { keepsOld }: UpdateSettings): boolean {
  const { replacement, old, stopsFirst } = slot;
  if (!replacement || isFinished(replacement)) return false;
  if (!stopsFirst) return !keepsOld && slot.isReplaced;
  return isUnplaced(replacement) ? !old.some(occupiesNode) : replacement.state >= TaskState.TASK_STATE_READY;
}

/** Whether the scheduler has found no node for the task. */
export function isUnplaced(task: TaskRecord): boolean {
  return task.state <= TaskState.TASK_STATE_PENDING && task.err !== "";
}
