// A lost task was running when its node was marked down. Its container may still run: the node has not been told to stop it.

import { append, minOf } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { MAC_ADDRESS } from "@creel/shared/interface-options";
import { LEASES } from "@creel/shared/kinds/failover";
import { isUnderLease } from "@creel/shared/leases";
import { areRelated } from "@creel/shared/policy";
import { hasDataElsewhere } from "../scheduler/mod.ts";
import {
  acceptsTraffic,
  addressedTasks,
  answersPings,
  type ChangeSet,
  hasMembers,
  isDrained,
  isFinished,
  isJob,
  isReady,
  isUpdating,
  isWanted,
  mayStillServe,
  occupiesNode,
  preferListening,
  type StoreView,
  servingTasks,
  type TaskRecord,
} from "../store/mod.ts";
import { requiredServices } from "./dependencies.ts";
import { replacementState } from "./handover.ts";
import { byAge, SlotFinder } from "./slots.ts";

/** The tasks that load balancers and proxies send a service's traffic to. */
export function backendTasks(view: StoreView, service: Service): TaskRecord[] {
  return preferListening(service, candidateTasks(view, service));
}

/** The tasks that get traffic if they listen. */
export function candidateTasks(view: StoreView, service: Service): TaskRecord[] {
  if (isJob(service) || hasMembers(service) || view.nodes().every(isReady))
    return addressedTasks(view, service);
  const connected = reachingDependencies(view, service);
  return connected.length > 0 ? connected : readyOrLost(view, service);
}

/** The lost tasks that keep getting traffic, because no other task can take over. */
export function fallbackTasks(view: StoreView, service: Service): TaskRecord[] {
  return backendTasks(view, service).filter(isLost);
}

/** The fallback tasks on a node. */
export function fallbackTasksOn(view: StoreView, nodeId: string): TaskRecord[] {
  return servicesOf(view, view.recordsOnNode(nodeId).filter(isLost))
    .flatMap((service) => fallbackTasks(view, service))
    .filter((task) => task.nodeId === nodeId);
}

/** The lost tasks that the service depends on, because their services have no others. */
export function lostDependencies(view: StoreView, service: Service): TaskRecord[] {
  return requiredServices(view, service).flatMap((each) => readyOrLost(view, each).filter(isLost));
}

/** Whether open connections to the task must be aborted: their writes would be lost, or they would hang while a replacement runs. */
export function isAbandoned(view: StoreView, task: TaskRecord, finder?: SlotFinder): boolean {
  if (!isLost(task) || isReady(view.node(task.nodeId))) return false;
  const service = view.service(task.serviceId);
  if (!service) return false;
  if (hasDataElsewhere(view, task)) return true;
  const isUnreachable = answersPings(view, task.nodeId) === false;
  return (isUnreachable || isExclusive(service)) && isReplaced(service, task, finder ?? new SlotFinder(view));
}

/** The lost tasks for which these changes may have altered the results of the functions above. */
export function affectedLostTasks(view: StoreView, changes: ChangeSet): TaskRecord[] {
  const lost = view
    .nodes()
    .filter((node) => !isReady(node))
    .flatMap(({ id }) => view.recordsOnNode(id));
  for (const [id, { before, after }] of changes.nodes)
    if (!isReady(before) && (!after || isReady(after))) append(lost, view.recordsOnNode(id));
  const changed = [...changes.tasks.values()];
  const affectsAll =
    changes.nodes.size + changes.services.size + changes.volumes.size + changes.objects.size > 0;
  const serviceIds = new Set(changed.map(({ before, after }) => (after ?? before).serviceId));
  return [
    ...lost.filter((task) => isLost(task) && (affectsAll || serviceIds.has(task.serviceId))),
    ...changed.flatMap(({ before, after }) => (before && after && isLost(before) ? after : [])),
  ];
}

/** The ids of the services whose backends may depend on these lost tasks. */
export function dependentServices(view: StoreView, lost: TaskRecord[]): string[] {
  if (lost.length === 0) return [];
  const own = servicesOf(view, lost);
  return view
    .services()
    .flatMap((service) => (own.some((each) => areRelated(each, service)) ? service.id : []));
}

function servicesOf(view: StoreView, tasks: TaskRecord[]): Service[] {
  return [...new Set(tasks.flatMap(({ serviceId }) => view.service(serviceId) ?? []))];
}

function isLost(task: TaskRecord): boolean {
  return (
    task.state === TaskState.TASK_STATE_RUNNING &&
    !isWanted(task) &&
    task.stoppedBy?.kind === CauseKind.CAUSE_NODE_DOWN
  );
}

function readyOrLost(view: StoreView, service: Service): TaskRecord[] {
  const ready = addressedTasks(view, service);
  if (ready.length > 0 || isJob(service)) return ready;
  const finder = new SlotFinder(view);
  return servingTasks(
    view,
    service,
    (task) => mayServe(view, service, task) && !isReplaced(service, task, finder),
  );
}

/**
 * A node that is down does not learn the addresses of new tasks, so they cannot reach a database there. If the service depends on
 * such a database, returns its tasks from before the loss. An update overrides this.
 */
function reachingDependencies(view: StoreView, service: Service): TaskRecord[] {
  const lost = lostDependencies(view, service);
  if (lost.length === 0 || isExclusive(service) || isUpdating(service)) return [];
  const lostAt = minOf(lost.map(({ stoppedBy }) => stoppedBy?.at ?? 0));
  const isKnown = (task: TaskRecord): boolean =>
    task.createdAt < lostAt && task.specVersion === service.specVersion;
  const finder = new SlotFinder(view);
  const isLastKnown = (task: TaskRecord): boolean =>
    !finder
      .slotOf(service, task)
      .some(
        (other) => isKnown(other) && (acceptsTraffic(other) || (isLost(other) && isSuccessor(other, task))),
      );
  const standIns = servingTasks(view, service, (task) => mayServe(view, service, task) && isLastKnown(task));
  return [...addressedTasks(view, service), ...standIns].filter(isKnown);
}

function mayServe(view: StoreView, service: Service, task: TaskRecord): boolean {
  return (
    isLost(task) &&
    mayBeHealthy(view, task) &&
    !isDowngrade(view, service, task) &&
    !mayLoseWrites(view, service, task)
  );
}

function mayBeHealthy(view: StoreView, task: TaskRecord): boolean {
  const node = view.node(task.nodeId);
  if (!node || task.err !== "" || task.desiredState !== TaskState.TASK_STATE_SHUTDOWN) return false;
  // a fixed MAC address is kept free for the replacement
  if (task.spec.networks.some(({ driverOptions }) => driverOptions[MAC_ADDRESS])) return false;
  const survivors = node.status?.survivors;
  return survivors ? survivors.taskIds.includes(task.id) && !isDrained(node) : mayStillServe(view, node);
}

/** Whether two tasks of a slot must not run at the same time. */
function isExclusive(service: Service): boolean {
  return replacementState(service) === TaskState.TASK_STATE_READY;
}

/** Whether another node has got this newer task, and it had not ended before `lost` was given up. */
function isSuccessor(task: TaskRecord, lost: TaskRecord): boolean {
  return (
    task.state >= TaskState.TASK_STATE_ASSIGNED &&
    task.nodeId !== lost.nodeId &&
    byAge(task, lost) > 0 &&
    !(isFinished(task) && task.updatedAt < (lost.stoppedBy?.at ?? 0))
  );
}

function isReplaced(service: Service, lost: TaskRecord, finder: SlotFinder): boolean {
  return finder
    .slotOf(service, lost)
    .some((task) => isSuccessor(task, lost) && (task.runningSince > 0 || isExclusive(service)));
}

/** Whether a newer version may have run since. It may have migrated a database. */
function isDowngrade(view: StoreView, service: Service, lost: TaskRecord): boolean {
  if (lost.specVersion === service.specVersion) return false;
  const mayHaveRun = (task: TaskRecord): boolean =>
    task.specVersion > lost.specVersion &&
    isSuccessor(task, lost) &&
    (task.runningSince > 0 || isFinished(task));
  return view.cluster().spec?.taskHistoryLimit === 0 || view.recordsOfService(service.id).some(mayHaveRun);
}

/**
 * Whether data that the task may write to is being replaced by a copy on another node. This includes a database beside it, because
 * its node's load balancer still leads there.
 */
function mayLoseWrites(view: StoreView, service: Service, lost: TaskRecord): boolean {
  const isRelated = ({ serviceId }: TaskRecord): boolean => {
    const other = view.service(serviceId);
    return other !== undefined && areRelated(service, other);
  };
  const leases = view
    .of(LEASES)
    .list()
    .filter(({ nodeId, state }) => nodeId === lost.nodeId && state !== "pending");
  const movesAway = (task: TaskRecord): boolean =>
    task.spec.members !== undefined ||
    leases.some((lease) => isUnderLease(lease, task.spec.container.mounts)) ||
    hasDataElsewhere(view, task);
  return view
    .recordsOnNode(lost.nodeId)
    .some((task) => occupiesNode(task) && isRelated(task) && movesAway(task));
}
