import { append, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { EJECTED_TASKS } from "@creel/shared/kinds/site-failures";
import { isComposeService } from "../../../state/feature-state/compose-services.ts";
import {
  isAsleep,
  mainVersion,
  unhealthyBackends,
  wantedReplicas,
} from "../../../state/feature-state/mod.ts";
import { hasMembers } from "../../../state/serving/members.ts";
import { findPortFailures } from "../../../state/serving/ports.ts";
import {
  acceptsTraffic,
  isReplicated,
  isUnavailable,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { slotsOnOldestCopies, sortByPlacement } from "../../scheduler/mod.ts";
import { newCause, setDesiredState, stopTasks } from "../actions.ts";
import { changedServices, servicesToReconcile } from "../changed-services.ts";
import { fillSlots, maxWaitingTasks, remainingTaskQuota } from "../fill-slots.ts";
import type { Loop, LoopContext } from "../loop.ts";
import { hasExitedForGood } from "../restart-policy.ts";
import { slotsOf } from "../slots.ts";

const RESUMED_CAUSES: ReadonlySet<CauseKind | undefined> = new Set([
  CauseKind.CAUSE_NODE_DOWN,
  CauseKind.CAUSE_STOPPED,
]);

/** Keeps as many slots filled as the service has replicas. */
export function replicated(): Loop {
  /** Services that still have empty slots because they reached their limit of pending tasks. */
  const throttled = new Set<string>();
  return (view, changed, context) => {
    const ids = servicesToReconcile(view, changed);
    const progressed = throttled.size > 0 ? changedServices(view, changed) : new Set<string>();
    for (const id of throttled) {
      const service = progressed.has(id) && view.service(id);
      if (service && remainingTaskQuota(service, view.recordsOfService(id)) >= maxWaitingTasks(service) / 2)
        ids.add(id);
    }
    const actions: Action[] = [];
    for (const id of ids) {
      const service = view.service(id);
      throttled.delete(id);
      if (service && isReplicated(service)) append(actions, reconcile(view, service, context, throttled));
    }
    return { actions };
  };
}

function reconcile(
  view: StoreView,
  service: Service,
  context: LoopContext,
  throttled: Set<string>,
): Action[] {
  if (service.stopped)
    return stopTasks(view.recordsOfService(service.id).filter(isWanted), newCause(CauseKind.CAUSE_STOPPED));
  if (isAsleep(view, service)) {
    // remove ended tasks too: one that is not to be restarted would still fill its slot when the service wakes
    return markForRemoval(view.recordsOfService(service.id), "the service sleeps");
  }
  const replicas = wantedReplicas(view, service);
  const main = mainVersion(view, service);
  const filled = new Map<number, TaskRecord[]>();
  const empty = new Map<number, TaskRecord[]>();
  for (const [slot, tasks] of slotsOf(view, service)) {
    const own =
      main === service ? tasks : tasks.filter(({ specVersion }) => specVersion !== service.specVersion);
    if (tasks.some(isWanted) || hasExitedForGood(main, own, context.now)) filled.set(slot as number, tasks);
    else empty.set(slot as number, tasks);
  }

  if (filled.size < replicas) {
    const quota = remainingTaskQuota(service, view.recordsOfService(service.id));
    const slots = freeSlots(filled, empty, Math.min(replicas - filled.size, quota));
    if (filled.size + slots.length < replicas) throttled.add(service.id);
    return fillSlots(main, slots, (slot) => empty.get(slot), context);
  }
  const surplus =
    filled.size > replicas ? pickSurplus(view, service, filled, filled.size - replicas, context.now) : [];
  const remove = [...[...empty.values()].flat(), ...surplus.flatMap((slot) => filled.get(slot) ?? [])];
  for (const slot of surplus) filled.delete(slot);
  return [
    ...markForRemoval(remove),
    ...stopTasks(duplicates(view, filled), newCause(CauseKind.CAUSE_SURPLUS)),
  ];
}

function markForRemoval(tasks: TaskRecord[], detail = ""): Action[] {
  const ids = tasks.filter((task) => task.desiredState < TaskState.TASK_STATE_REMOVE).map(({ id }) => id);
  return setDesiredState(ids, TaskState.TASK_STATE_REMOVE, newCause(CauseKind.CAUSE_MODE, { detail }));
}

/** Picks the slots to fill: first those that were stopped, or lost with a node that may return, then the lowest free numbers. */
function freeSlots(filled: Map<number, unknown>, empty: Map<number, TaskRecord[]>, count: number): number[] {
  const isLost = (task: TaskRecord | undefined) =>
    task?.desiredState === TaskState.TASK_STATE_SHUTDOWN && RESUMED_CAUSES.has(task.stoppedBy?.kind);
  const lost = new Set([...empty].flatMap(([slot, tasks]) => (isLost(tasks.at(-1)) ? slot : [])));
  const slots = [...lost].sort((a, b) => a - b).slice(0, count);
  for (let slot = 1; slots.length < count; slot++) if (!filled.has(slot) && !lost.has(slot)) slots.push(slot);
  return slots;
}

/**
 * Slots to remove: first those that do not serve or are ejected, then the worst placed, or in a stack of `creel up` the highest.
 * Members always lose the highest, since their own cluster knows them by their numbers. One slot stays with the oldest data.
 */
function pickSurplus(
  view: StoreView,
  service: Service,
  filled: Map<number, TaskRecord[]>,
  count: number,
  now: Millis,
): number[] {
  const highestFirst = [...filled.keys()].sort((a, b) => b - a);
  if (count === filled.size || hasMembers(service)) return highestFirst.slice(0, count);
  const ready = [...filled.values()].flat().filter(acceptsTraffic);
  const notListening = new Set(findPortFailures(service, ready).map(({ task }) => task));
  const listening = ready.filter((task) => !notListening.has(task));
  const ejected = view.of(EJECTED_TASKS);
  // a slot's newest task is the one that will remain
  const serving = new Map(listening.filter(({ id }) => !ejected.get(id)).map((task) => [task.slot, task]));
  const worstFirst = isComposeService(view, service)
    ? highestFirst.filter((slot) => serving.has(slot))
    : sortByPlacement(view, service, [...serving.values()], now)
        .map(({ slot }) => slot)
        .reverse();
  // an ejected task still gets connections, and an unhealthy one does if none is healthy
  const usefulness = new Map([
    ...unhealthyBackends(view, service).map(({ slot }) => [slot, 1] as const),
    ...listening.map(({ slot }) => [slot, 2] as const),
  ]);
  const failing = highestFirst
    .filter((slot) => !serving.has(slot))
    .sort((a, b) => (usefulness.get(a) ?? 0) - (usefulness.get(b) ?? 0));
  const order = [...failing, ...worstFirst];
  const kept = slotsOnOldestCopies(view, service, [...filled.values()].flat()).flatMap(
    (slots) => order.findLast((slot) => slots.has(slot)) ?? [],
  );
  return [...order.filter((slot) => !kept.includes(slot)), ...new Set(kept)].slice(0, count);
}

/**
 * Redundant running tasks of a slot, left when a drain is cancelled after the replacement has started. The updater handles
 * tasks that differ in version.
 */
function duplicates(view: StoreView, filled: Map<number, TaskRecord[]>): TaskRecord[] {
  const surplus: TaskRecord[] = [];
  for (const tasks of filled.values()) {
    if (tasks.length < 2) continue;
    const running = tasks.filter((t) => acceptsTraffic(t) && !isUnavailable(view.node(t.nodeId)));
    for (const same of Map.groupBy(running, ({ specVersion }) => specVersion).values())
      append(surplus, same.slice(0, -1));
  }
  return surplus;
}
