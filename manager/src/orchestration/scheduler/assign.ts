// Chooses the nodes for the pending tasks of one group.
import type { Millis } from "@creel/shared";
import type { TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dataVolumes } from "../../state/locations/mod.ts";
import {
  couldNotStart,
  isReady,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import type { Affinities } from "./affinity.ts";
import { noSuitableNode } from "./explanation.ts";
import { findRejectingFilter } from "./filters.ts";
import type { PlacementHooks } from "./hooks.ts";
import { oldest, type PendingTasks } from "./pending.ts";
import { Ranking } from "./ranking.ts";
import { type AwaitedTasks, Replacements } from "./replacements.ts";
import { type Requirements, requirementsOf } from "./requirements.ts";
import { restrictToNamespaceOwners } from "./shared-namespaces.ts";
import type { Usage } from "./usage.ts";
import type { VolumePlacement } from "./volumes.ts";
import { assignWoken } from "./woken.ts";

/** Finds the earlier task whose container a task would restart. */
export type ContainerSource = (view: StoreView, task: TaskRecord) => TaskRecord | undefined;

/** Assignments for tasks of one group. `complete` is false if the limit was reached. */
export interface AssignmentBatch {
  assignments: TaskAssignment[];
  complete: boolean;
}

/** The causes of tasks that stay on their container's node. An update has a container only if it is a restart. */
const IN_PLACE_CAUSES: ReadonlySet<CauseKind | undefined> = new Set([
  CauseKind.CAUSE_RESTART,
  CauseKind.CAUSE_STOPPED,
  CauseKind.CAUSE_ENDED,
  CauseKind.CAUSE_UPDATE,
]);

export interface RoundContext {
  view: StoreView;
  usage: Usage;
  affinities: Affinities;
  volumes: VolumePlacement;
  hooks: PlacementHooks[];
  containerSource: ContainerSource;
  awaitedTasks: AwaitedTasks;
  now: Millis;
  /** The node that leaves room for the rest of the task's deployment. The task goes there if that node suits it. */
  plannedNode?(task: TaskRecord): string | undefined;
}

/** Assigns at most `limit` of the tasks, or records why no node is suitable. */
export function assign(round: RoundContext, tasks: PendingTasks, limit: number): AssignmentBatch {
  const { view, usage, volumes } = round;
  const first = oldest(tasks);
  const requirements = requirementsOf(view, first.group);
  // Either all tasks of a group have a preset node (global services), or none has. The same holds for volumes.
  if (first.nodeId !== "")
    return assignAsReplacements(round, requirements, tasks, limit, (task, needs) => {
      const data = restrictToNamespaceOwners(view, task, volumes.nodesFor(task));
      return assignToPresetNode(usage, { ...needs, data }, task);
    });
  const isTiedToNodes =
    dataVolumes(view, first).length > 0 || volumes.isJoined(first) || volumes.hasNodePaths(first);
  if (isTiedToNodes) return assignToVolumes(round, requirements, tasks, limit);
  const woken = assignWoken(round, requirements, first);
  if (woken) return { assignments: [woken], complete: tasks.size === 1 };
  const restarts = tasks
    .values()
    .take(limit)
    .flatMap((task) => assignToContainer(round, requirements, task))
    .toArray();
  if (restarts.length > 0) return { assignments: restarts, complete: restarts.length === tasks.size };
  let placeAlike: Placer | undefined;
  return assignAsReplacements(round, requirements, tasks, limit, (task, needs) => {
    // the container's node may have room once the previous task has released it
    const source = restartedTask(round, task);
    if (source && occupiesNode(source) && isReady(view.node(source.nodeId)))
      return "waiting for the previous task to stop";
    if (needs !== requirements || usage.holds.has(task.id)) {
      placeAlike = undefined;
      return bestNodePlacer(round, needs)(task);
    }
    placeAlike ??= bestNodePlacer(round, requirements);
    return placeAlike(task);
  });
}

/** Like `assignEach`, while the usage has only the tasks that will remain. `needs` are `requirements`, unless a task has its own. */
function assignAsReplacements(
  { view, usage, affinities, awaitedTasks }: RoundContext,
  requirements: Requirements,
  tasks: PendingTasks,
  limit: number,
  place: (task: TaskRecord, needs: Requirements) => TaskAssignment | string,
): AssignmentBatch {
  const pending = tasks.values().take(limit).toArray();
  const replacements = new Replacements(view, usage, pending, affinities.of(requirements.serviceId));
  const replace: Placer = (task) => {
    if (!replacements.affects(requirements)) return place(task, requirements);
    const awaited = awaitedTasks(view, task);
    const result = replacements.inPlaceOf(task, awaited, requirements, (needs) => place(task, needs));
    if (typeof result !== "string") replacements.add(task, result.nodeId);
    return result;
  };
  const batch = assignEach(tasks, limit, (task) =>
    usage.holds.inOwnRoom(task.id, requirements, () => replace(task)),
  );
  replacements.restore();
  return batch;
}

/** The task that has exited or was stopped, and whose container this one should restart. */
function restartedTask({ view, containerSource }: RoundContext, task: TaskRecord): TaskRecord | undefined {
  const { kind, subject } = task.madeBy ?? {};
  const source = IN_PLACE_CAUSES.has(kind) ? containerSource(view, task) : undefined;
  const isPredecessor = kind !== CauseKind.CAUSE_RESTART || source?.id === subject;
  return source && isPredecessor && !couldNotStart(source) ? source : undefined;
}

/** Assigns a task to the node with the container that it restarts, or else to its preferred node, if that node still suits it. */
function assignToContainer(
  round: RoundContext,
  requirements: Requirements,
  task: TaskRecord,
): TaskAssignment[] {
  const { usage, now } = round;
  const nodeId = restartedTask(round, task)?.nodeId ?? preferredNode(round, task);
  if (!nodeId || usage.node(nodeId)?.failurePenalty(requirements, now)) return [];
  const result = usage.holds.inOwnRoom(task.id, requirements, () =>
    assignToPresetNode(usage, requirements, { id: task.id, nodeId }),
  );
  return typeof result === "string" ? [] : [result];
}

function preferredNode({ view, hooks, plannedNode }: RoundContext, task: TaskRecord): string | undefined {
  return hooks.map((each) => each.preferredNode?.(view, task)).find(Boolean) ?? plannedNode?.(task);
}

/** Returns a task's assignment, or the reason why there is none. */
type Placer = (task: TaskRecord) => TaskAssignment | string;

function assignEach(tasks: PendingTasks, limit: number, place: Placer): AssignmentBatch {
  const assignments: TaskAssignment[] = [];
  for (const task of tasks.values()) {
    if (assignments.length >= limit) return { assignments, complete: false };
    const result = place(task);
    if (typeof result !== "string") assignments.push(result);
    else if (task.err !== result)
      assignments.push({ taskId: task.id, nodeId: "", err: result, genericResources: [] });
  }
  return { assignments, complete: true };
}

/** Places successive tasks with the same requirements, and reserves their resources. */
function bestNodePlacer({ usage, affinities, now }: RoundContext, requirements: Requirements): Placer {
  const nodes = new Ranking(usage, requirements, now, affinities.of(requirements.serviceId)).best();
  let reason: string | undefined;
  return ({ id }) => {
    const info = nodes.next().value;
    if (info) return usage.reserve(info, requirements, id);
    reason ??= noSuitableNode(requirements, usage.nodes());
    return reason;
  };
}

/**
 * Assigns each task to a node that has its data. Replicas that start together get a new volume on each of their nodes, unless
 * they share it with each other or with another service.
 */
function assignToVolumes(
  round: RoundContext,
  requirements: Requirements,
  tasks: PendingTasks,
  limit: number,
): AssignmentBatch {
  const { view, usage, volumes } = round;
  const batch = assignAsReplacements(round, requirements, tasks, limit, (task, own) => {
    const needs = { ...own, data: restrictToNamespaceOwners(view, task, volumes.nodesFor(task)) };
    let result = assignToPresetNode(usage, needs, {
      id: task.id,
      nodeId: preferredNode(round, task) ?? "",
    });
    if (typeof result === "string") result = bestNodePlacer(round, needs)(task);
    if (typeof result === "string") return result;
    const service = view.service(task.serviceId);
    if (task.spec.members || (service && volumes.isShared(service))) volumes.claim(task, result.nodeId);
    return result;
  });
  for (const { taskId, nodeId } of batch.assignments)
    if (nodeId !== "") volumes.claim(tasks.get(taskId)!, nodeId);
  return batch;
}

/** Assigns the task to its preset node, or returns the reason why that is not possible. */
function assignToPresetNode(
  usage: Usage,
  requirements: Requirements,
  task: Pick<TaskRecord, "id" | "nodeId">,
): TaskAssignment | string {
  const info = usage.node(task.nodeId);
  if (!info) return "no suitable node";
  if (findRejectingFilter(requirements, info)) return noSuitableNode(requirements, [info]);
  return usage.reserve(info, requirements, task.id);
}
