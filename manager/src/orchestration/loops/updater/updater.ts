import { type Millis, maxOf, minOf } from "@creel/shared";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  CauseKind,
  type Service,
  TaskState,
  type UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { HostPorts } from "@creel/shared/host-ports";
import {
  canaryReplicas,
  hasUntriedVersion,
  readyTasks,
  updatePlanOf,
} from "../../../state/feature-state/mod.ts";
import { hasMembers } from "../../../state/serving/members.ts";
import { findPortFailures } from "../../../state/serving/ports.ts";
import {
  acceptsTraffic,
  isGlobal,
  isPaused,
  isReplicated,
  isUpdating,
  occupiesNode,
  type StoreView,
  type TaskRecord,
  taskPorts,
} from "../../../state/store/mod.ts";
import { adoptTasks, createTasks, newCause, rollBack, startedUpdate, stopTasks } from "../actions.ts";
import { servicesToReconcile } from "../changed-services.ts";
import { type Loop, type LoopContext, type LoopResult, mergeResults } from "../loop.ts";
import { memberWait, rosterOf } from "../member-stops.ts";
import { withoutPendingPorts } from "../readiness/moved-ports.ts";
import { slotsOf } from "../slots.ts";
import { updateStopFirst } from "../successors.ts";
import { isRollback, type UpdateSettings, updateSettings } from "../update-settings.ts";
import { keepCanary } from "./canary.ts";
import { failureOfKeptTasks, failureOfSlots, stopNewTasks, type UpdateTaskFailure } from "./failures.ts";
import { slotsToPrepare } from "./next-batch.ts";
import {
  busyUntil,
  isIncomplete,
  isUnplaced,
  mayStopOld,
  needsUpdate,
  readSlot,
  type SlotState,
} from "./slot-state.ts";
import { findUnaffectedTasks } from "./unaffected-tasks.ts";

const MIN_ROLLBACK_MS = { least: 2_000, usual: 4_500 };

/** Replaces tasks of older spec versions, a few slots at a time. Pauses or rolls back if new tasks fail. */
export const updater: Loop = (view, changed, context) => {
  const serviceIds = servicesToReconcile(view, changed);
  const isResumed = changed.nodes.values().some(({ before, after }) => isPaused(before) && !isPaused(after));
  for (const service of view.services())
    if (isUpdating(service) || (isResumed && isGlobal(service))) serviceIds.add(service.id);
  const results: LoopResult[] = [];
  for (const id of serviceIds) {
    const service = view.service(id);
    if (!service || !(isReplicated(service) || isGlobal(service))) continue;
    const { actions, wakeAt } = advance(view, service, context);
    results.push({ actions: actions.map((action) => withVersionGuard(service, action)), wakeAt });
  }
  return mergeResults(results);
};

/**
 * Makes the action conditional on the service's version. A new spec may be committed before this round's actions, and must not
 * inherit the previous spec's status or tasks.
 */
function withVersionGuard({ meta }: Service, action: Action): Action {
  const { kind } = action;
  if (kind?.$case !== "setUpdateStatus" && kind?.$case !== "adoptTasks") return action;
  kind.value.ifVersion = meta?.version;
  return action;
}

function advance(view: StoreView, service: Service, context: LoopContext): LoopResult {
  const status = service.updateStatus;
  if (status?.state === "paused" || status?.state === "rollback_paused") return { actions: [] };
  const canary = canaryReplicas(view, service);
  if (canary !== undefined && isUpdating(service))
    return { actions: keepCanary(view, service, canary, context) };
  if (canary !== undefined) return { actions: [setStatus(service, startedUpdate(context.now))] };
  const unaffected = findUnaffectedTasks(view, service);
  if (unaffected.length > 0) return { actions: adoptTasks(service.id, unaffected) };
  const updating = isUpdating(service);
  const start = setStatus(service, startedUpdate(context.now));
  if (!updating && hasUntriedVersion(view, service)) return { actions: [start] };
  const since = updating ? status!.startedAt : context.now;
  const plan = updatePlanOf(view, service);
  const settings = updateSettings(service, plan);
  const cleared = plan.isSupervised ? new Set(readyTasks(view, service, plan).fresh) : undefined;
  const update = { service, since, settings, cleared };
  // A paused node keeps its task of a global service, since it could not get a replacement.
  const mustWait = (slot: SlotState) =>
    typeof slot.key === "string" && isPaused(view.node(slot.key)) && needsUpdate(slot);
  const slots = [...slotsOf(view, service)].flatMap(([key, all]) => {
    const tasks = all.filter(({ id }) => id !== plan.keptTask);
    const slot = readSlot(view, update, key, tasks);
    return slot && !mustWait(slot) ? [slot] : [];
  });
  if (!updating) {
    // The status is set first: tasks created later are recognized as part of the update by their time.
    return !slots.some(isIncomplete) ? { actions: [] } : { actions: [start] };
  }
  if (plan.abort) {
    const { taskId: id, text } = plan.abort;
    const failure = { task: view.record(id) ?? { id, err: "" }, text: text || undefined };
    return {
      actions: [...stopNewTasks(view, service, "all"), ...pauseOrRollBack(service, settings, failure)],
    };
  }
  if (plan.isHeld) return { actions: [] };
  const isMonitored = settings.failureAction !== "continue" && !plan.isSupervised;
  // kept tasks fail an update even with `continue`, since no later task could serve their port
  const failure =
    failureOfKeptTasks(view, service) ??
    (isMonitored ? failureOfSlots(view, service, settings, slots, context.now) : undefined);
  if (failure) return { actions: pauseOrRollBack(service, settings, failure) };
  if (slots.some(({ old }) => old.length > 0)) return updateSlots(view, service, settings, slots, context);
  return plan.staysOpen
    ? { actions: [] }
    : finish(view, service, isMonitored ? settings.monitor : 0, slots, context.now);
}

/** The slots whose tasks still serve are replaced last. */
function notServingFirst(service: Service, slots: SlotState[]): SlotState[] {
  const oldTasks = slots.flatMap(({ old }) => old);
  const notServing = new Set(findPortFailures(service, oldTasks).map(({ task }) => task));
  const serves = (task: TaskRecord): boolean => acceptsTraffic(task) && !notServing.has(task);
  const rank = ({ old }: SlotState): number => Number(old.some(serves));
  return slots.toSorted((a, b) => rank(a) - rank(b));
}

/** Creates new tasks for as many slots as the parallelism allows, and stops old tasks whose replacements are ready. */
function updateSlots(
  view: StoreView,
  service: Service,
  settings: UpdateSettings,
  slots: SlotState[],
  { now, newId }: LoopContext,
): LoopResult {
  const outdated = notServingFirst(service, slots.filter(needsUpdate));
  const busy = slots
    .map((s) => busyUntil(s, settings.delay, settings.keepsOld))
    .filter((until) => until > now);
  const free = Math.max(0, settings.parallelism - busy.length);
  const isDelayed =
    hasMembers(service) && slots.some((s) => s.old.length === 0 && busyUntil(s, settings.delay) > now);
  // a member that is being drained or moved gets the new spec with its replacement
  const isLeaving = (member: TaskRecord) =>
    hasMembers(service) &&
    rosterOf(view, service).pendingStops.some(({ task, reason }) => task === member && reason !== "update");
  const hasTurn = ({ old }: SlotState) =>
    !old.some((task) => memberWait(view, task, now) || (isDelayed && acceptsTraffic(task)));
  const waiting = outdated.filter((s) => hasTurn(s) && !s.old.some(isLeaving));
  const due = [
    ...waiting.slice(0, free),
    ...slotsToPrepare(slots, waiting.slice(free), settings, busy.length, now),
  ];
  const replacement: NewTask[] = due.map(({ key }) => ({
    id: newId(),
    slot: typeof key === "number" ? key : 0,
    nodeId: typeof key === "string" ? key : "",
    desiredState: settings.startFirst ? TaskState.TASK_STATE_RUNNING : TaskState.TASK_STATE_READY,
  }));
  const mayStop = (s: SlotState) =>
    s.old.length > 0 && (mayStopOld(s, settings) || blocksOtherService(view, service, s));
  const stoppable = slots.filter((s) => mayStop(s) && hasTurn(s));
  // successors that have waited for a node may all get one at once
  const interrupting = stoppable.filter((s) => s.stopsFirst && s.old.some(acceptsTraffic));
  const down = slots.filter((s) => s.old.length === 0 && busyUntil(s, settings.delay) > now);
  const postponed = new Set(interrupting.slice(Math.max(0, settings.parallelism - down.length)));
  const stop = [
    ...(settings.reusesContainers ? due : []),
    ...stoppable.filter((s) => !postponed.has(s)),
  ].flatMap((s) => s.old);
  const cause = newCause(isRollback(service) ? CauseKind.CAUSE_ROLLBACK : CauseKind.CAUSE_UPDATE);
  // if a new task is missing, the old ones may be serving again
  const wasOutOfRotation = settings.oldWasOutOfRotation && slots.every(({ isReplaced }) => isReplaced);
  const actions = [
    ...createTasks(service.id, replacement, cause),
    ...(settings.startFirst ? [] : slots).flatMap((slot) => withChangedOrder(service, slot, newId)),
    ...stopTasks(stop, wasOutOfRotation ? { ...cause, wasOutOfRotation } : cause),
  ];
  const timeouts = slots.map((s) => s.waitsUntil).filter((until) => until > now);
  const next = minOf([
    ...(outdated.length > replacement.length || postponed.size > 0 || isDelayed ? busy : []),
    ...timeouts,
  ]);
  return { actions, wakeAt: next };
}

/** A task that was created to start first, and has found no room beside the old one, cannot take that one's place. */
function withChangedOrder(service: Service, { replacement, old }: SlotState, newId: () => string): Action[] {
  const predecessor = old.find(occupiesNode);
  const startsFirst = replacement?.desiredState === TaskState.TASK_STATE_RUNNING;
  return predecessor && startsFirst && isUnplaced(replacement)
    ? updateStopFirst(service, replacement, predecessor, newId())
    : [];
}

/**
 * Whether the slot's new task has no node, while an old one holds a host port that now belongs to another service. If two services
 * exchange their ports, neither new task can be prepared first.
 */
function blocksOtherService(view: StoreView, service: Service, { replacement, old }: SlotState): boolean {
  if (!replacement || !isUnplaced(replacement)) return false;
  const held = new HostPorts(old.flatMap(({ group }) => taskPorts(group.ports).host));
  const needsHeld = ({ ports }: Service): boolean =>
    taskPorts(ports).host.some((port) => port.publishedPort !== 0 && held.conflictsWith(port));
  return (
    taskPorts(service.ports).host.length > 0 &&
    !needsHeld(service) &&
    view.services().some((other) => isUpdating(other) && needsHeld(other))
  );
}

/** All slots are updated: completes the update after the monitoring period of the last new task. */
function finish(
  view: StoreView,
  service: Service,
  monitor: Millis,
  slots: SlotState[],
  now: Millis,
): LoopResult {
  const failed = view.record(service.updateStatus?.taskId ?? "");
  const until = maxOf(
    slots.map((s) => busyUntil(s, monitor)),
    failed ? Math.max(failed.updatedAt, service.meta?.updatedAt ?? 0) + minRollbackDuration(service) : 0,
  );
  const wakeAt = minOf([until, ...slots.map((s) => s.waitsUntil).filter((at) => at > now)]);
  if (until > now) return { actions: [], wakeAt };
  const rollback = isRollback(service);
  const status: UpdateStatus = {
    ...withoutPendingPorts(service.updateStatus!),
    state: rollback ? "rollback_completed" : "completed",
    completedAt: now,
    message: rollback ? "rollback completed" : "update completed",
  };
  return { actions: [setStatus(service, status)] };
}

/**
 * The minimum duration of a rollback after a failure: Docker's client reports it only if it sees it in progress. The client
 * exits after the update's `monitor` period, or 5 s, and the rollback should be complete by then.
 */
function minRollbackDuration({ spec }: Service): Millis {
  const { least, usual } = MIN_ROLLBACK_MS;
  return Math.max(least, Math.min(spec?.update?.monitor || usual, usual));
}

function pauseOrRollBack(
  service: Service,
  { failureAction }: UpdateSettings,
  { task: failed, text, portError, isKept, action }: UpdateTaskFailure,
): Action[] {
  const reason = text
    ? `as a ${isKept ? "" : "new "}task ${text}; see task ${failed.id}`
    : `due to failure or early termination of task ${failed.id}`;
  const status = { ...service.updateStatus!, taskId: failed.id, ...(text && { failure: text }) };
  if (portError) status.portTrial = { ports: status.portTrial?.ports ?? [], taskId: failed.id };
  const rollsBack =
    failureAction !== "continue" && !isRollback(service) && (action ?? failureAction) === "rollback";
  if (!rollsBack || !service.previousSpec || status.restart) {
    const state = isRollback(service) ? "rollback_paused" : "paused";
    const message = `${isRollback(service) ? "rollback" : "update"} paused ${reason}`;
    return [setStatus(service, { ...status, state, message })];
  }
  const started: UpdateStatus = {
    ...withoutPendingPorts(status),
    state: "rollback_started",
    message: `update rolled back ${reason}`,
    failure: text ?? (failed.err || "its task exited"),
    ...(failureAction === "pause" && { insteadOfPause: true }),
  };
  return [rollBack(service, started)];
}

function setStatus(service: Service, status: UpdateStatus): Action {
  return { kind: { $case: "setUpdateStatus", value: { serviceId: service.id, status } } };
}
