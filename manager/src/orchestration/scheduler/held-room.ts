// A slot holds its reservation between two of its tasks. Otherwise a task that waits for room would take it at a crash or a reboot,
// and keep it, since nothing that runs is preempted. Holds follow from the store alone, so a new leader and a plan find the same.

import { isDeepStrictEqual } from "node:util";
import { compareIds, type Millis } from "@creel/shared";
import {
  CauseKind,
  type GenericResource,
  type Service,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { HostPorts } from "@creel/shared/host-ports";
import { hasTwoVersions, updatePlanOf } from "../../state/feature-state/mod.ts";
import {
  isFinished,
  isJob,
  isLive,
  isOfCurrentRun,
  isWanted,
  nextTask,
  type StoreView,
  slotOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { fitsSpec } from "./filters.ts";
import { type Reservation, reservationOf, reservesAnything } from "./requirements.ts";
import { VolumePlacement } from "./volumes.ts";

/** A slot whose last task has ended, and whose next one has no node yet. */
export interface Gap {
  last: TaskRecord;
  /** Undefined until a loop has created it. */
  successor: TaskRecord | undefined;
}

/** What a slot holds on the node of its last task. */
export interface HeldRoom extends Gap, Reservation {
  generic: GenericResource[];
}

/** The gaps of the service's slots that had a reservation. */
export function gapsOf(view: StoreView, service: Service): Gap[] {
  const tasks = view.recordsOfService(service.id);
  const hasEnded = (task: TaskRecord): boolean => isFinished(task) && reservesAnything(task.group);
  if (service.stopped || !tasks.some(hasEnded)) return [];
  const ended = new Set(tasks.filter(hasEnded).map((task) => slotOf(service, task)));
  // a canary's tasks and the old ones do not replace each other
  const canary = hasTwoVersions(view, service) ? service.specVersion : undefined;
  const slots = Map.groupBy(
    tasks.filter((task) => ended.has(slotOf(service, task))),
    (task) => (task.specVersion === canary ? `canary ${slotOf(service, task)}` : slotOf(service, task)),
  );
  return [...slots.values()].flatMap((slot): Gap | [] => {
    const placed = slot.filter(({ state }) => state >= TaskState.TASK_STATE_ASSIGNED);
    const last = placed.sort(byStop).at(-1);
    if (!last || !hasEnded(last) || placed.some(isLive)) return [];
    const gap = { last, successor: slot.find(isLive) };
    return runsAgain(view, service, gap) ? gap : [];
  });
}

/** Not by age: an old task outlives the newer tasks of a failed update. */
function byStop(a: TaskRecord, b: TaskRecord): number {
  const stoppedAt = (task: TaskRecord): Millis => task.stoppedBy?.at ?? Number.MAX_SAFE_INTEGER;
  return stoppedAt(a) - stoppedAt(b) || a.createdAt - b.createdAt || compareIds(a.id, b.id);
}

function runsAgain(view: StoreView, service: Service, { last, successor }: Gap): boolean {
  const cause = last.stoppedBy?.kind;
  if (last.desiredState === TaskState.TASK_STATE_REMOVE || cause === CauseKind.CAUSE_STOPPED) return false;
  if (isJob(service) && (last.state === TaskState.TASK_STATE_COMPLETE || !isOfCurrentRun(service, last)))
    return false;
  // a deployment that starts first stops an old task early only to give its room away
  if (cause === CauseKind.CAUSE_UPDATE && updatePlanOf(view, service).startFirst) return false;
  // the restart loop has yet to decide on a task that is still wanted
  if (successor || isWanted(last)) return true;
  // a global service gets its next task only when the node is available again
  return !isJob(service) && last.state === TaskState.TASK_STATE_SHUTDOWN;
}

/** The part of the last task's reservation that the next one needs too. Undefined if that one must run on another node. */
export function roomHeldIn(view: StoreView, service: Service, gap: Gap): HeldRoom | undefined {
  const { last, successor } = gap;
  const node = view.node(last.nodeId);
  const { group } = successor ?? nextTask(service);
  if (!node || !fitsSpec(group.spec, node)) return undefined;
  // no node is allowed while a restore or a move has locked the data, which may well stay here
  const allowed = new VolumePlacement(view).nodesFor(successor ?? last)?.ids;
  if (allowed?.size && !allowed.has(node.id)) return undefined;
  const [had, needs] = [reservationOf(last.group), reservationOf(group)];
  const amounts = had.amounts.flatMap((amount) => {
    const needed = needs.amounts.find(({ resource }) => resource === amount.resource);
    return needed ? { ...amount, count: Math.min(amount.count, needed.count) } : [];
  });
  const ports = new HostPorts(needs.hostPorts);
  const needsGeneric = needs.devices.length > 0 || amounts.some(({ generic }) => generic);
  return {
    ...gap,
    amounts,
    devices: needs.devices.length > 0 ? had.devices : [],
    hostPorts: had.hostPorts.filter((port) => ports.conflictsWith(port)),
    generic: needsGeneric ? last.genericResources : [],
  };
}

/** Whether the successor needs no more CPU, memory or other amounts than its slot holds. */
export function coversSuccessor({ amounts, successor }: HeldRoom): boolean {
  return (
    successor !== undefined &&
    reservationOf(successor.group).amounts.every(({ resource, count }) =>
      amounts.some((held) => held.resource === resource && held.count >= count),
    )
  );
}

export function isSameRoom(a: HeldRoom, b: HeldRoom | undefined): boolean {
  const parts = ["amounts", "hostPorts", "generic"] as const;
  return parts.every((part) => isDeepStrictEqual(a[part], b?.[part]));
}
