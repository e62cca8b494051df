// A lost task was running when its node was marked down. Its container may still run: the node has not been told to stop it.
// docs/reference/failure-handling.md has the table that this file implements.

import { append } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { MAC_ADDRESS } from "@creel/shared/interface-options";
import { areRelated } from "@creel/shared/policy";
import { addressedTasks, servingTasks, unhealthyBackends, versionOf } from "../../state/feature-state/mod.ts";
import { isFenced } from "../../state/locations/mod.ts";
import { mayStillServe, nodeCondition } from "../../state/node-condition.ts";
import { ServiceBackends, tasksOf } from "../../state/serving/backends.ts";
import {
  awaitsPorts,
  type ChangeSet,
  isDown,
  isDrained,
  isFinished,
  isJob,
  isReady,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { hasDataElsewhere } from "../scheduler/mod.ts";
import { replacementState } from "./handover.ts";
import { missingPorts } from "./readiness/required-ports.ts";
import { byAge, tasksInSlot } from "./slots.ts";

export type LostTaskVerdict =
  | "fallback" // gets the traffic while its service has no ready task
  | "withdrawn" // gets no new connections
  | "disconnected"; // its open connections are aborted too

/** Decides how a lost task's traffic is handled; undefined if the task is not lost. The first matching rule wins. */
export function lostTaskVerdict(view: StoreView, task: TaskRecord): LostTaskVerdict | undefined {
  if (isPromotedElsewhere(view, task)) return "disconnected";
  const service = isLost(task) ? versionOf(view, task) : undefined;
  if (!service) return undefined;
  const condition = nodeCondition(view, task.nodeId);
  if (condition === "ready") return "withdrawn";

  const stopsFirst = replacementState(service) === TaskState.TASK_STATE_READY;
  const successors = successorsOf(view, service, task);
  if (successors.some(({ runningSince }) => stopsFirst || runningSince > 0))
    return stopsFirst || condition === "unreachable" ? "disconnected" : "withdrawn";

  const node = view.node(task.nodeId);
  const hasSurvived = node?.status?.survivors?.taskIds.includes(task.id) && !isDrained(node);
  const mayRun = hasSurvived || mayStillServe(view, task.nodeId);
  return mayRun && isSafeToUse(view, service, task) ? "fallback" : "withdrawn";
}

function isLost(task: TaskRecord): boolean {
  return (
    task.state === TaskState.TASK_STATE_RUNNING &&
    !isWanted(task) &&
    task.stoppedBy?.kind === CauseKind.CAUSE_NODE_DOWN
  );
}

/** Whether another copy of the task's data takes over: by a failover, a restore, or an election among its service's members. */
function isPromotedElsewhere(view: StoreView, task: TaskRecord): boolean {
  const node = view.node(task.nodeId);
  if (task.spec.members && isDown(node)) return true;
  return isFenced(view, task) || (isLost(task) && !isReady(node) && hasDataElsewhere(view, task));
}

/** Newer tasks on other nodes that have the lost task's slot, or a newer spec version (which may have migrated a database). */
function successorsOf(view: StoreView, service: Service, lost: TaskRecord): TaskRecord[] {
  const updated =
    lost.specVersion === service.specVersion
      ? []
      : view.recordsOfService(service.id).filter(({ specVersion }) => specVersion > lost.specVersion);
  return [...tasksInSlot(view, service, lost), ...updated].filter(
    (task) =>
      task.state >= TaskState.TASK_STATE_ASSIGNED &&
      task.nodeId !== lost.nodeId &&
      byAge(task, lost) > 0 &&
      !(isFinished(task) && task.updatedAt < (lost.stoppedBy?.at ?? 0)),
  );
}

function isSafeToUse(view: StoreView, service: Service, lost: TaskRecord): boolean {
  const wasServing = lost.err === "" && !isJob(service) && !lost.spec.members;
  if (!wasServing || lost.desiredState !== TaskState.TASK_STATE_SHUTDOWN) return false;
  // a fixed MAC address is kept free for the replacement
  if (lost.spec.networks.some(({ driverOptions }) => driverOptions[MAC_ADDRESS])) return false;
  // unsafe if its node's load balancer still routes to a superseded copy of a related database
  return !view.recordsOnNode(lost.nodeId).some((task) => {
    const hasState = task.spec.members || task.spec.container.mounts.length > 0;
    const other = hasState && occupiesNode(task) && view.service(task.serviceId);
    return other && areRelated(service, other) && isPromotedElsewhere(view, task);
  });
}

/** The tasks that get a service's traffic if they listen. */
export function candidateTasks(view: StoreView, service: Service): TaskRecord[] {
  const ready = addressedTasks(view, service);
  if (ready.length > 0) return ready;
  // a replacement that lacks one of its ports keeps the others up
  const servesSome = (task: TaskRecord): boolean =>
    awaitsPorts(task) &&
    isWanted(task) &&
    !task.spec.members &&
    !!missingPorts(view, service, task)?.isPartial;
  const partial = servingTasks(view, service, servesSome);
  if (partial.length > 0) return partial;
  const lost = servingTasks(
    view,
    service,
    (task) => isLost(task) && lostTaskVerdict(view, task) === "fallback",
  );
  return lost.length > 0 ? lost : unhealthyBackends(view, service);
}

/** The tasks that get a service's traffic on all of its ports. */
export function backendTasks(view: StoreView, service: Service): TaskRecord[] {
  return tasksOf(new ServiceBackends(service, candidateTasks(view, service)).ofAllPorts());
}

/** Tasks that presumably still run on a down node. That node's published ports route to them regardless of their verdict. */
export function unmanagedTasks(view: StoreView, nodeId: string): TaskRecord[] {
  if (nodeCondition(view, nodeId) !== "reachable") return [];
  return view
    .recordsOnNode(nodeId)
    .filter((task) => task.state === TaskState.TASK_STATE_RUNNING && !isFenced(view, task));
}

/** The lost tasks whose verdict these changes may have altered. */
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
