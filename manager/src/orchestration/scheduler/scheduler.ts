import type { Millis } from "@creel/shared";
import type { Action, TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { joinedServices } from "@creel/shared/stack";
import { dataVolumes, mayReleaseData } from "../../state/locations/mod.ts";
import {
  type ChangeSet,
  couldNotStart,
  inBatches,
  isReady,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskGroup,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { Affinities } from "./affinity.ts";
import { noSuitableNode } from "./explanation.ts";
import { findRejectingFilter } from "./filters.ts";
import type { PlacementHooks } from "./hooks.ts";
import { oldest, Pending, type PendingTasks } from "./pending.ts";
import { Ranking } from "./ranking.ts";
import { type AwaitedTasks, Replacements } from "./replacements.ts";
import { type Requirements, requirementsOf } from "./requirements.ts";
import { restrictToNamespaceOwners } from "./shared-namespaces.ts";
import { Usage } from "./usage.ts";
import { VolumePlacement } from "./volumes.ts";
import { assignWoken } from "./woken.ts";

/** Most assignments in one round, which then takes about 20 ms and leaves time for the leader's other work. */
const MAX_ASSIGNMENTS = 10_000;

/** One scheduling round. `wakeAt`: when to run the next one although nothing has changed. */
type Scheduler = (
  view: StoreView,
  changed: ChangeSet,
  context: { now: Millis },
) => { actions: Action[]; wakeAt?: Millis };

/** Finds the earlier task whose container a task would restart. */
type ContainerSource = (view: StoreView, task: TaskRecord) => TaskRecord | undefined;

/** Assigns pending tasks to nodes, or records why no node is suitable. */
export function scheduler(
  containerSource: ContainerSource,
  awaitedTasks: AwaitedTasks,
  features: readonly PlacementHooks[],
): Scheduler {
  const hooks = features.filter((feature) => feature.preferredNode);
  const usage = new Usage();
  const pending = new Pending();
  let index = -1;
  /** When tasks that wait for the rest of their stack are due. */
  let deferredUntil = Number.POSITIVE_INFINITY;
  return (view, changed, { now }) => {
    let hasLeftRoom = false;
    if (changed.full || changed.from !== index) {
      usage.rebuild(view);
      pending.rebuild(view);
    } else {
      hasLeftRoom = usage.sync(view, changed);
      pending.sync(changed);
    }
    index = view.index;
    if (hasLeftRoom || mayFreeResources(changed) || deferredUntil <= now) {
      pending.retry();
      deferredUntil = Number.POSITIVE_INFINITY;
    }
    if (changed.tasks.size > 0) pending.retry(({ spec }) => joinedServices(spec.container).length > 0);
    const affinities = new Affinities(view);
    const round = {
      view,
      usage,
      affinities,
      volumes: new VolumePlacement(view),
      hooks,
      now,
      containerSource,
      awaitedTasks,
    };
    const assignments: TaskAssignment[] = [];
    // a service with affinities follows those that it names
    for (const [group, tasks] of pending.take(({ serviceId }) => !!affinities.of(serviceId)?.own.length)) {
      const until = Math.max(
        round.volumes.waitsUntil(oldest(tasks)),
        affinities.waitsUntil(group.serviceId, usage),
      );
      if (until > now) {
        deferredUntil = Math.min(deferredUntil, until);
        continue;
      }
      const batch = assign(round, group, tasks, MAX_ASSIGNMENTS - assignments.length);
      for (const assignment of batch.assignments) assignments.push(assignment);
      if (!batch.complete) pending.putBack(group);
      if (assignments.length >= MAX_ASSIGNMENTS) break;
    }
    const actions = inBatches(assignments).map(
      (batch): Action => ({ kind: { $case: "assignTasks", value: { tasks: batch } } }),
    );
    const wakeAt = pending.done ? deferredUntil : now;
    return Number.isFinite(wakeAt) ? { actions, wakeAt } : { actions };
  };
}

/** Whether a change may have freed resources, so that pending tasks fit. */
function mayFreeResources(changed: ChangeSet): boolean {
  if (changed.full || changed.nodes.size > 0 || changed.volumes.size > 0) return true;
  if (mayReleaseData(changed)) return true;
  // volumes may have been relabelled as caches, which lifts their placement restriction
  for (const { before, after } of changed.services.values()) {
    if (!before || !after) continue;
    const { isCache, volumes } = policyOf(after.spec).data;
    if (isCache || volumes.length < policyOf(before.spec).data.volumes.length) return true;
  }
  for (const { before, after } of changed.tasks.values()) {
    if (!before || !occupiesNode(before)) continue;
    if (!after || !occupiesNode(after) || (isWanted(before) && !isWanted(after))) return true;
  }
  return false;
}

/** Assignments for tasks of one group. `complete` is false if the limit was reached. */
interface AssignmentBatch {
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

interface RoundContext {
  view: StoreView;
  usage: Usage;
  affinities: Affinities;
  volumes: VolumePlacement;
  hooks: PlacementHooks[];
  containerSource: ContainerSource;
  awaitedTasks: AwaitedTasks;
  now: Millis;
}

function assign(round: RoundContext, group: TaskGroup, tasks: PendingTasks, limit: number): AssignmentBatch {
  const { view, usage, volumes } = round;
  const requirements = requirementsOf(view, group);
  // Either all tasks of a group have a preset node (global services), or none has. The same holds for volumes.
  const first = oldest(tasks);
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

/** Assigns the successor of a task that has ended to the node with its container, if that node still suits it. */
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

function preferredNode({ view, hooks }: RoundContext, task: TaskRecord): string | undefined {
  return hooks.map((each) => each.preferredNode?.(view, task)).find(Boolean);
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
    if (task.spec.members || volumes.isShared(task)) volumes.claim(task, result.nodeId);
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
