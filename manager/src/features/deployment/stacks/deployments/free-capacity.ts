// Running two versions side by side needs extra capacity. If there is none, old tasks are stopped to fit new ones. A service's
// last old task is stopped only as a last resort. If a new task needs the place of its own predecessor, it is prepared there first.

import { append } from "@creel/shared";
import { ANY_GPU } from "@creel/shared/devices";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { openCanary } from "@creel/shared/kinds/canary";
import { tasksInSlot } from "../../../../orchestration/loops/slots.ts";
import {
  awaitedTasks,
  lacksCapacityForBoth,
  updateStopFirst,
} from "../../../../orchestration/loops/successors.ts";
import { explainTask, fitsSpec } from "../../../../orchestration/scheduler/mod.ts";
import { updatePlanOf } from "../../../../state/feature-state/mod.ts";
import {
  acceptsTasks,
  errorCodeOf,
  isDown,
  isLive,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
import { stopOldVersion } from "../rollout/keep-old.ts";
import type { CapacityOutlook } from "../rollout/observation.ts";
import type { Round } from "../round.ts";
import { isStillStopping, obsoleteServices, removeFirst } from "./removals.ts";

/** Time for the scheduler to reuse a stopped task's capacity. */
const PLACING_MS = 2_000;

/** Frees capacity for unschedulable new tasks, by stopping old tasks or else by removing obsolete services early. */
export function freeCapacity(round: Round): CapacityOutlook {
  // the old version keeps its full count beside a canary
  if (openCanary(round.deployment)) return { isComing: false, deferred: [] };
  const capacity = stopOldTask(round);
  capacity.isComing ||= removeForCapacity(round, capacity.deferred);
  return capacity;
}

/**
 * Removes at most one obsolete service whose reservations a new task needs. Returns whether capacity is about to be available.
 */
function removeForCapacity(round: Round, deferred: TaskRecord[]): boolean {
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
    const { fitting, avoided, refused } = explainTask(view, whole, now, awaitedTasks(view, task));
    // The task fits, but the scheduler has not run yet.
    if (fitting.length + avoided.length > 0) return true;
    const full = refused.flatMap(({ filter, nodes }) =>
      ["resources", "devices"].includes(filter) ? nodes : [],
    );
    const nodes = full.flatMap(({ id }) => view.node(id) ?? []);
    const holder = capacityHolder(round, task, nodes);
    if (!holder) continue;
    removeFirst(round, holder, step.service, "reserved resources");
    return true;
  }
  return false;
}

/** An obsolete service whose removal helps the task fit on one of `nodes`. */
function capacityHolder(round: Round, task: TaskRecord, nodes: Node[]): Service | undefined {
  const [view, services] = [round.view, obsoleteServices(round)];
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
function stopOldTask(round: Round): CapacityOutlook {
  const { view, now, deployment } = round;
  const services = deployment.steps.flatMap(({ service, state }) =>
    state === "running" ? (view.serviceByName(service) ?? []) : [],
  );
  const tasksOf = (service: Service) => view.recordsOfService(service.id);
  const overlapping = services.filter((service) => updatePlanOf(view, service).startFirst);
  if (overlapping.length === 0) return { isComing: false, deferred: [] };
  const isLeaving = (task: TaskRecord) =>
    !isWanted(task) &&
    !isDown(view.node(task.nodeId)) &&
    (occupiesNode(task) || now < task.updatedAt + PLACING_MS);
  const isTakingOver = (task: TaskRecord) =>
    isLive(task) && errorCodeOf(task) !== "no-place" && awaitedTasks(view, task).length > 0;
  const capacity: CapacityOutlook = {
    isComing: overlapping.some((service) =>
      tasksOf(service).some((task) => isLeaving(task) || isTakingOver(task)),
    ),
    deferred: [],
  };
  const oldOf = (service: Service) =>
    tasksOf(service).filter((task) => isLive(task) && task.specVersion !== service.specVersion);
  const old = overlapping.flatMap(oldOf);
  const last = overlapping
    .filter((service) => updatePlanOf(view, service).keepsOld)
    .map(oldOf)
    .flatMap((tasks) => (tasks.length === 1 ? tasks : []));

  for (const service of services) {
    const current = tasksOf(service).filter(
      (task) => isLive(task) && task.specVersion === service.specVersion,
    );
    const hasPlacedTask = current.some(occupiesNode);
    for (const task of current.filter((each) => errorCodeOf(each) === "no-place")) {
      const candidates = evictionCandidates(view, task, old);
      const chosen =
        candidates.find((each) => !last.includes(each)) ?? (hasPlacedTask ? undefined : candidates[0]);
      if (!chosen && candidates.length > 0) capacity.deferred.push(task);
      if (!chosen || capacity.isComing) continue;
      const slot = tasksInSlot(view, service, task);
      const mayWait = slot.includes(chosen) && !lacksCapacityForBoth(service, slot);
      append(
        round.actions,
        mayWait ? updateStopFirst(service, task, chosen, round.newId()) : stopOldVersion(chosen),
      );
      capacity.isComing = true;
    }
  }
  return capacity;
}

/** The old tasks whose removal would let `task` fit, ordered by same slot, then same service. */
function evictionCandidates(view: StoreView, task: TaskRecord, old: TaskRecord[]): TaskRecord[] {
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
