// Both versions need room. Where there is none, old tasks give way to new ones, but the last of a service only if it must.

import { append } from "@creel/shared";
import { ANY_GPU } from "@creel/shared/devices";
import { CauseKind, type Node, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { newCause, setDesiredState } from "../../../orchestration/loops/actions.ts";
import { explainTask, fitsSpec } from "../../../orchestration/scheduler/mod.ts";
import { updatePlanOf } from "../../../state/feature-state/mod.ts";
import {
  acceptsTasks,
  errorCodeOf,
  isDown,
  isLive,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import type { Room } from "../rollout/observation.ts";
import type { Round } from "../round.ts";
import { isStillStopping, obsolete, removeFirst } from "./removals.ts";

/** For the scheduler to use the room that a task has left. */
const PLACING_MS = 2_000;

/** Makes room for new tasks that have no node: by old tasks, or else by the services that are to be removed anyway. */
export function makeRoom(round: Round): Room {
  const room = stopOldTask(round);
  room.isComing ||= removeForRoom(round, room.deferred);
  return room;
}

/** Removes at most one service whose reservations a new task needs. Returns whether such room is coming. */
function removeForRoom(round: Round, deferred: TaskRecord[]): boolean {
  const { view, now, deployment } = round;
  if (deployment.remove.length === 0) return false;
  for (const step of deployment.steps) {
    const service = step.state === "running" && step.changes ? view.serviceByName(step.service) : undefined;
    const task = view
      .recordsOfService(service?.id ?? "")
      .filter(({ specVersion }) => specVersion === service?.specVersion)
      .find((each) => isLive(each) && errorCodeOf(each) === "no-place" && !deferred.includes(each));
    const whole = task && view.task(task.id);
    if (!whole) continue;
    if (deployment.steps.some((each) => isStillStopping(round, each))) return true;
    const { fitting, avoided, refused } = explainTask(view, whole, now);
    // the scheduler has not had its turn yet
    if (fitting.length + avoided.length > 0) return true;
    const full = refused.flatMap(({ filter, nodes }) =>
      ["resources", "devices"].includes(filter) ? nodes : [],
    );
    const holder = holderOfRoom(
      view,
      task,
      full.flatMap(({ id }) => view.node(id) ?? []),
      obsolete(round),
    );
    if (!holder) continue;
    removeFirst(round, holder, step.service, "room");
    return true;
  }
  return false;
}

/** One of the services without which one of these nodes could run the task. */
function holderOfRoom(
  view: StoreView,
  task: TaskRecord,
  nodes: Node[],
  services: Service[],
): Service | undefined {
  const kindsOf = ({ spec }: TaskRecord) =>
    Object.keys(spec.reservations?.generic ?? {}).map((kind) => (kind.endsWith("/gpu") ? ANY_GPU : kind));
  for (const node of nodes) {
    const present = view.recordsOnNode(node.id).filter(occupiesNode);
    const going = present.filter(({ serviceId }) => services.some(({ id }) => id === serviceId));
    const isOutdated = (other: TaskRecord) =>
      other.serviceId === task.serviceId && other.specVersion !== task.specVersion;
    const staying = present.filter((each) => !going.includes(each) && !isOutdated(each));
    if (!hasResources(node, [task, ...staying])) continue;
    const holder = hasResources(node, [task, ...present])
      ? going.find((each) => kindsOf(each).some((kind) => kindsOf(task).includes(kind)))
      : going.find(({ spec }) => spec.reservations?.nanoCpus || spec.reservations?.memoryBytes);
    if (holder) return view.service(holder.serviceId);
  }
  return undefined;
}

/** Stops at most one old task, for a new one that has no node. */
function stopOldTask(round: Round): Room {
  const { view, now, deployment } = round;
  const services = deployment.steps.flatMap(({ service, state }) =>
    state === "running" ? (view.serviceByName(service) ?? []) : [],
  );
  const tasksOf = (service: Service) => view.recordsOfService(service.id);
  const doubled = services.filter((service) => updatePlanOf(view, service).startFirst);
  if (doubled.length === 0) return { isComing: false, deferred: [] };
  const isLeaving = (task: TaskRecord) =>
    !isWanted(task) &&
    !isDown(view.node(task.nodeId)) &&
    (occupiesNode(task) || now < task.updatedAt + PLACING_MS);
  const room: Room = { isComing: doubled.some((service) => tasksOf(service).some(isLeaving)), deferred: [] };
  const oldOf = (service: Service) =>
    tasksOf(service).filter((task) => isLive(task) && task.specVersion !== service.specVersion);
  const old = doubled.flatMap(oldOf);
  const last = doubled
    .filter((service) => updatePlanOf(view, service).keepsOld)
    .map(oldOf)
    .flatMap((tasks) => (tasks.length === 1 ? tasks : []));

  for (const service of services) {
    const current = tasksOf(service).filter(
      (task) => isLive(task) && task.specVersion === service.specVersion,
    );
    const isTried = current.some(occupiesNode);
    for (const task of current.filter((each) => errorCodeOf(each) === "no-place")) {
      const candidates = inTheWay(view, task, old);
      const chosen = candidates.find((each) => !last.includes(each)) ?? (isTried ? undefined : candidates[0]);
      if (!chosen && candidates.length > 0) room.deferred.push(task);
      if (!chosen || room.isComing) continue;
      append(
        round.actions,
        setDesiredState([chosen.id], TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_UPDATE)),
      );
      room.isComing = true;
    }
  }
  return room;
}

/** The old tasks without which a node could run the task: that of its slot first, then those of its service. */
function inTheWay(view: StoreView, task: TaskRecord, old: TaskRecord[]): TaskRecord[] {
  const isOwn = (other: TaskRecord) => other.serviceId === task.serviceId;
  const limit = task.spec.placement?.maxReplicas ?? 0;
  const found = [...Map.groupBy(old.filter(occupiesNode), ({ nodeId }) => nodeId)].flatMap(
    ([nodeId, here]) => {
      const node = view.node(nodeId);
      if (!node || !acceptsTasks(node) || !fitsSpec(task.spec, node) || ![nodeId, ""].includes(task.nodeId))
        return [];
      const present = view.recordsOnNode(nodeId).filter(occupiesNode);
      const staying = present.filter((each) => !here.includes(each));
      const isFull = (tasks: TaskRecord[]) => limit > 0 && tasks.filter(isOwn).length >= limit;
      if (!hasResources(node, [task, ...staying]) || isFull(staying)) return [];
      if (isFull(present)) return here.filter(isOwn);
      return hasResources(node, [task, ...present])
        ? []
        : here.filter(({ spec }) => spec.reservations?.nanoCpus || spec.reservations?.memoryBytes);
    },
  );
  const rank = (other: TaskRecord) => Number(isOwn(other)) + Number(isOwn(other) && other.slot === task.slot);
  return found.sort((a, b) => rank(b) - rank(a));
}

function hasResources({ description }: Node, tasks: TaskRecord[]): boolean {
  return (["nanoCpus", "memoryBytes"] as const).every(
    (kind) =>
      tasks.reduce((sum, { spec }) => sum + (spec.reservations?.[kind] ?? 0), 0) <=
      (description?.resources?.[kind] ?? 0),
  );
}
