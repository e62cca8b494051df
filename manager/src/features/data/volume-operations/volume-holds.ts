// The control loop steps of a move or restore: stop the tasks, record the volumes' new location, and wait for the tasks to
// start.

import type { Millis } from "@creel/shared";
import { CauseKind, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Operation, OperationVolume } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { isUnderLease } from "@creel/shared/leases";
import { isFolder } from "@creel/shared/volume-mounts";
import { verdictOfTasks } from "../../../diagnostics/causes/task-verdict.ts";
import { newCause, setDesiredState } from "../../../orchestration/loops/actions.ts";
import { memberWait, memberWaits } from "../../../orchestration/loops/member-stops.ts";
import { exitedOnItsOwn } from "../../../orchestration/loops/restart-policy.ts";
import { mountsData, mountsFolder } from "../../../state/locations/directories.ts";
import {
  createdOn,
  hasUnreportedVolumes,
  involvesVolume,
  Locations,
  leasesOn,
  newCopy,
  notStartedText,
  putVolume,
  replacedCopies,
  replacementText,
  userName,
} from "../../../state/locations/mod.ts";
import {
  isDown,
  isLive,
  isShuttingDown,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import type { StepProgress } from "../../../workflows/workflow.ts";
import { allInstances } from "../../volume-inventory/instances.ts";
import { isLost, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { downNodeOf, giveUpAt } from "../backups/down-nodes.ts";
import { switchFolders } from "./switch-directories.ts";

/** For the tasks to stop, and to start again. */
const PHASE_TIMEOUT_MS = 15 * 60_000;
/** Poll interval while services start. */
const TICK_MS = 250;
/** How long a task without a health check must run before a move deletes the old copy. */
const STEADY_MS = 2_000;
const MAX_FAILURES = 3;
/** Grace period after a node returns, during which its tasks may still report waiting for it. */
const RETURN_MS = 10_000;

/** The input of one evaluation of an operation's step. */
export interface OperationRound {
  view: StoreView;
  operation: Operation;
  now: Millis;
}

/** `data` holds a completed step's changes to the operation. */
export type OperationProgress = StepProgress & { data?: Partial<Operation> };

/** Stops the tasks that use the volumes. */
export function stopVolumeTasks({ view, operation, now }: OperationRound): OperationProgress {
  const { kind, fromNodeId, toNodeId, phaseSince } = operation;
  const down = downNodeOf(view, operation);
  if (down) return awaitNode(view, operation, down, now);
  const isBack = (each: VolumeInstance): boolean =>
    each.nodeId === fromNodeId && !isLost(view, each) && involvesVolume(operation, each.name);
  if (operation.onlyIfLost && allInstances(view).some(isBack))
    return {
      failure: `${nodeName(view, fromNodeId)} is back with newer data than the backup; the data is unchanged`,
    };
  const locations = Locations.of(view);
  const tasks = operation.volumes.flatMap(({ name }) => {
    const nodes = [
      toNodeId,
      ...replacedCopies(operation, locations.copiesOf(name)).map(({ nodeId }) => nodeId),
    ];
    if (isFolder(name))
      return [...new Set([toNodeId, fromNodeId])]
        .flatMap((id) => (id === "" ? [] : view.recordsOnNode(id)))
        .filter((task) => occupiesNode(task) && mountsFolder(task, name));
    return locations.tasksOf(name).filter((task) => occupiesNode(task) && nodes.includes(task.nodeId));
  });
  // Only moves wait for missing members: a restore is often needed to bring them back.
  const held = kind === "move" ? tasks.find((task) => memberWait(view, task, now)) : undefined;
  const message = held ? describeMemberWait(view, held) : "";
  // The stop timeout and the downtime count from when the tasks are allowed to stop.
  const changed = { ...operation, message, phaseSince: now, stoppedAt: now };
  const noted =
    message === operation.message ? [] : [write([OPERATIONS.put(changed, operation.meta?.version)])];
  if (held || noted.length > 0) return { waiting: "", actions: noted };
  const cause = newCause(CauseKind.CAUSE_VOLUME, { detail: replacementText(view, operation) });
  const wanted = [...new Set(tasks.filter(isWanted).map(({ id }) => id))];
  const actions = setDesiredState(wanted, TaskState.TASK_STATE_SHUTDOWN, cause);
  if (wanted.length === 0 && tasks.every((task) => countsAsStopped(view, operation, task))) return {};
  if (now < phaseSince + PHASE_TIMEOUT_MS) return { actions, wakeAt: phaseSince + PHASE_TIMEOUT_MS };
  return { failure: "its tasks did not stop within 15 minutes; the data is unchanged" };
}

/**
 * Whether a task that has not reported its exit may be assumed stopped. A promotion waits for a lease that is about to expire.
 */
function countsAsStopped(
  view: StoreView,
  { id, lastCopy }: Operation,
  { nodeId, spec }: TaskRecord,
): boolean {
  const [node, leases] = [view.node(nodeId), leasesOn(view, nodeId)];
  if (leases.some(({ operationId }) => operationId === id)) return true;
  const isExpiring = leases.some(
    (lease) => lease.state === "held" && !lease.extended && isUnderLease(lease, spec.container.mounts),
  );
  return isDown(node) && !(lastCopy && isExpiring && !isShuttingDown(node));
}

function awaitNode(
  view: StoreView,
  operation: Operation,
  nodeId: string,
  now: Millis,
  failure = `${nodeName(view, nodeId)} is down; the data is unchanged`,
): OperationProgress {
  const wakeAt = giveUpAt(view, operation, nodeId);
  return now < wakeAt ? { wakeAt } : { failure };
}

function describeMemberWait(view: StoreView, member: TaskRecord): string {
  const service = view.service(member.serviceId);
  const wait = service && memberWaits(view, service).find(({ task }) => task === member);
  return wait?.text ?? "waiting for a member that has only just started";
}

/** Records the volumes' new location. */
export function switchOver({ view, operation, now }: OperationRound): OperationProgress {
  const node = view.node(operation.toNodeId);
  const copiesOf = (name: string) => Locations.of(view).copiesOf(name);
  const isSwitched = ({ name, toCreatedAt }: OperationVolume) =>
    copiesOf(name).some((copy) => copy.nodeId === node?.id && copy.settled && copy.createdAt === toCreatedAt);
  const volumes = operation.volumes.filter(({ name }) => !isFolder(name));
  const rest = volumes.filter((volume) => !isSwitched(volume));
  const directoryActions = node && rest.length === 0 ? switchFolders(view, operation, node) : [];
  if (directoryActions.length > 0) return { actions: directoryActions };
  if (rest.length === 0) return {};
  const isReported = ({ name, toCreatedAt }: OperationVolume) =>
    node && (createdOn(node, name) === toCreatedAt || hasUnreportedVolumes(node));
  // Once one volume has switched, the rest must follow, so that they stay on one node.
  const hasBegun = rest.length < volumes.length;
  if (!node || (!hasBegun && isDown(node))) return awaitNode(view, operation, operation.toNodeId, now);
  if (!hasBegun && !rest.every(isReported)) {
    const end = operation.phaseSince + PHASE_TIMEOUT_MS;
    if (now < end) return { wakeAt: end };
    return { failure: `${nodeName(view, operation.toNodeId)} is down; the data is unchanged` };
  }
  const actions = rest.map(({ name, toCreatedAt: createdAt }) => {
    const replaced = replacedCopies(operation, copiesOf(name));
    const users = Object.fromEntries(replaced.flatMap((copy) => Object.entries(copy.users)));
    const copy = {
      ...newCopy(node),
      engineId: node.description?.engineId ?? "",
      createdAt,
      settled: true,
      users,
    };
    return putVolume(name, [...copiesOf(name).filter((each) => !replaced.includes(each)), copy]);
  });
  return { actions };
}

/** Waits until the tasks are ready on the new node. */
export function awaitStart({ view, operation, now }: OperationRound): OperationProgress {
  const { toNodeId, phaseSince } = operation;
  if (isDown(view.node(toNodeId)))
    return awaitNode(view, operation, toNodeId, now, notStartedText(view, operation, "that node is down"));
  const tasks = tasksOf(view, operation).filter(
    (task) => isWanted(task) || (exitedOnItsOwn(task) && task.updatedAt >= phaseSince),
  );
  const verdicts = [...Map.groupBy(tasks, ({ serviceId }) => serviceId)].flatMap(([id, only]) => {
    const service = view.service(id);
    if (!service) return [];
    const isChecked = Boolean(service.spec?.task?.container?.healthcheck?.test.length);
    const steadyMs = operation.kind === "move" && !isChecked ? STEADY_MS : 0;
    const awaited = { tasks: only, since: phaseSince, steadyMs, maxFailures: MAX_FAILURES };
    return { name: service.spec?.name, ...verdictOfTasks(view, service, now, awaited) };
  });
  const { name, stuck } = verdicts.find((each) => each.stuck) ?? {};
  let problem: string | undefined;
  const hasJustReturned = now < (view.node(toNodeId)?.status?.since ?? 0) + RETURN_MS;
  if (stuck && !hasJustReturned) problem = `service ${name} ${stuck.task ? "fails" : "waits"}: ${stuck.text}`;
  else if (now >= phaseSince + PHASE_TIMEOUT_MS) problem = "its tasks are not healthy after 15 minutes";
  if (problem) return { failure: notStartedText(view, operation, problem) };

  if (verdicts.some(({ isReady }) => !isReady)) return { wakeAt: now + TICK_MS };
  const live = tasks.filter(isLive);
  const stoppedFor = live.reduce((ms, task) => Math.max(ms, task.runningSince - operation.stoppedAt), 0);
  return { data: { stoppedFor } };
}

/** The tasks that use the operation's volumes on their new node, or wait for a node. */
function tasksOf(view: StoreView, { volumes, toNodeId }: Operation): TaskRecord[] {
  const names = volumes.map(({ name }) => name);
  const waiting = [TaskState.TASK_STATE_NEW, TaskState.TASK_STATE_PENDING].flatMap((state) =>
    view.recordsInState(state),
  );
  // Ignore tasks that need another lost volume, which has its own restore.
  const lost = allInstances(view).filter((each) => isLost(view, each));
  const awaitsOther = (task: TaskRecord) => {
    const service = view.service(task.serviceId);
    return lost.some(
      ({ name, copy }) =>
        mountsData(view, task, name) && (!copy || (service && userName(service, task) in copy.users)),
    );
  };
  const unplaced = waiting.filter((task) => task.nodeId === "" && !awaitsOther(task));
  return [...view.recordsOnNode(toNodeId), ...unplaced].filter((task) =>
    names.some((name) => mountsData(view, task, name)),
  );
}
