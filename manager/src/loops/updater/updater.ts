import { append, type Millis, maxOf, minOf } from "@creel/shared";
import { nodesWithout, STORED_KINDS } from "@creel/shared/features";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  CauseKind,
  type Service,
  TaskState,
  type UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { isGlobal, isReplicated, isUpdating, type StoreView, type TaskRecord } from "../../store/mod.ts";
import { adoptTasks, createTasks, newCause, rollBack, setDesiredState } from "../actions.ts";
import { servicesToReconcile } from "../changed-services.ts";
import type { Loop, LoopContext, LoopResult } from "../loop.ts";
import { slotsOf } from "../slots.ts";
import { isRollback, type UpdateSettings, updateSettings } from "./settings.ts";
import {
  busyUntil,
  hasFailedUpdate,
  isIncomplete,
  mayStopOld,
  needsUpdate,
  readSlot,
  type SlotState,
} from "./slot-state.ts";
import { findUnaffectedTasks } from "./unaffected-tasks.ts";

/** Replaces tasks of older spec versions, a few slots at a time. Pauses or rolls back if new tasks fail. */
export const updater: Loop = (view, changed, context) => {
  const serviceIds = servicesToReconcile(view, changed);
  for (const service of view.services()) if (isUpdating(service)) serviceIds.add(service.id);
  const actions: Action[] = [];
  let wakeAt = Number.POSITIVE_INFINITY;
  for (const id of serviceIds) {
    const service = view.service(id);
    if (!service || !(isReplicated(service) || isGlobal(service))) continue;
    const result = advance(view, service, context);
    append(actions, result.actions);
    wakeAt = Math.min(wakeAt, result.wakeAt ?? wakeAt);
  }
  return wakeAt === Number.POSITIVE_INFINITY ? { actions } : { actions, wakeAt };
};

function advance(view: StoreView, service: Service, context: LoopContext): LoopResult {
  const status = service.updateStatus;
  if (status?.state === "paused" || status?.state === "rollback_paused") return { actions: [] };
  const unaffected = findUnaffectedTasks(view, service);
  if (unaffected.length > 0) return { actions: adoptTasks(service.id, unaffected) };
  const updating = isUpdating(service);
  const since = updating ? status!.startedAt : context.now;
  const slots = [...slotsOf(view, service)].flatMap(
    ([key, tasks]) => readSlot(view, service, key, tasks, since) ?? [],
  );
  if (!updating) {
    // The status is set first: tasks created later are recognized as part of the update by their time.
    return !slots.some(isIncomplete) ? { actions: [] } : { actions: [start(service, context.now)] };
  }
  const outdated = slots.filter(needsUpdate);
  const settings = updateSettings(service);
  const failed = slots.filter((s) => hasFailedUpdate(s, settings.monitor));
  if (settings.failureAction !== "continue" && failed.length / slots.length > settings.maxFailureRatio) {
    return { actions: pauseOrRollBack(view, service, settings, failed[0]!.ended!) };
  }
  if (outdated.length === 0 && slots.every((s) => s.old.length === 0))
    return finish(service, settings, slots, context.now);
  return updateSlots(service, settings, slots, outdated, context);
}

function start(service: Service, now: Millis): Action {
  return setStatus(service, {
    state: "updating",
    startedAt: now,
    completedAt: 0,
    message: "update in progress",
  });
}

/** Creates new tasks for as many slots as the parallelism allows, and stops old tasks whose replacements are ready. */
function updateSlots(
  service: Service,
  settings: UpdateSettings,
  slots: SlotState[],
  outdated: SlotState[],
  { now, newId }: LoopContext,
): LoopResult {
  const busy = slots.map((s) => busyUntil(s, settings.delay)).filter((until) => until > now);
  const free = Math.max(0, settings.parallelism - busy.length);
  const replacement: NewTask[] = outdated.slice(0, free).map(({ key }) => ({
    id: newId(),
    slot: typeof key === "number" ? key : 0,
    nodeId: typeof key === "string" ? key : "",
    desiredState: settings.startFirst ? TaskState.TASK_STATE_RUNNING : TaskState.TASK_STATE_READY,
  }));
  const stop = slots.filter((s) => mayStopOld(s, settings.startFirst)).flatMap((s) => s.old.map((t) => t.id));
  const cause = newCause(isRollback(service) ? CauseKind.CAUSE_ROLLBACK : CauseKind.CAUSE_UPDATE);
  const actions = [
    ...createTasks(service.id, replacement, cause),
    ...setDesiredState(stop, TaskState.TASK_STATE_SHUTDOWN, cause),
  ];
  const next = minOf(busy);
  return outdated.length > replacement.length && Number.isFinite(next)
    ? { actions, wakeAt: next }
    : { actions };
}

/** All slots are updated: completes the update after the monitoring period of the last new task. */
function finish(service: Service, settings: UpdateSettings, slots: SlotState[], now: Millis): LoopResult {
  const watch = settings.failureAction === "continue" ? 0 : settings.monitor;
  const until = maxOf(
    slots.map((s) => busyUntil(s, watch)),
    0,
  );
  if (until > now) return Number.isFinite(until) ? { actions: [], wakeAt: until } : { actions: [] };
  const rollback = isRollback(service);
  return {
    actions: [
      setStatus(service, {
        ...service.updateStatus!,
        state: rollback ? "rollback_completed" : "completed",
        completedAt: now,
        message: rollback ? "rollback completed" : "update completed",
      }),
    ],
  };
}

function pauseOrRollBack(
  view: StoreView,
  service: Service,
  settings: UpdateSettings,
  failed: TaskRecord,
): Action[] {
  const reason = `due to failure or early termination of task ${failed.id}`;
  const status = { ...service.updateStatus!, taskId: failed.id };
  if (settings.failureAction !== "rollback" || !service.previousSpec || status.restart) {
    const rollback = isRollback(service);
    return [
      setStatus(service, {
        ...status,
        state: rollback ? "rollback_paused" : "paused",
        message: `${rollback ? "rollback" : "update"} paused ${reason}`,
      }),
    ];
  }
  const started = { ...status, state: "rollback_started", message: `update rolled back ${reason}` };
  // an older manager would drop the field
  const isKept = nodesWithout(STORED_KINDS, view.nodes()).length === 0;
  return [rollBack(service, isKept ? { ...started, failure: failed.err || "its task ended" } : started)];
}

function setStatus(service: Service, status: UpdateStatus): Action {
  return { kind: { $case: "setUpdateStatus", value: { serviceId: service.id, status } } };
}
