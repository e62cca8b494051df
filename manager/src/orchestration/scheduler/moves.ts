import type { Millis } from "@creel/shared";
import type { Move } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  acceptsTasks,
  isUpdating,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { Affinities } from "./affinity.ts";
import type { NodeInfo } from "./node-info.ts";
import type { Branch, Pool } from "./pool.ts";
import { requirementsOf } from "./requirements.ts";
import { spreadOver } from "./spread.ts";
import { Usage } from "./usage.ts";

/** Limit of tasks examined; a further rebalance continues from there. */
const MAX_ATTEMPTS = 20_000;

/**
 * Selects at most `max` tasks whose move to another node makes the cluster more even: first each service over its
 * spread preferences and nodes, then all tasks over all nodes. Starts with the fullest nodes; the scheduler determines
 * the destination.
 */
export function planMoves(view: StoreView, max: number, now: Millis): Move[] {
  return plan(view, [spreadsBetter, isEmptier], max, now);
}

/** Like `planMoves`, but only improves the spread of the given services. */
export function planSpreading(view: StoreView, serviceIds: Set<string>, max: number, now: Millis): Move[] {
  if (serviceIds.size === 0) return [];
  return plan(view, [spreadsBetter], max, now, serviceIds);
}

function plan(view: StoreView, goals: MoveCriterion[], max: number, now: Millis, only?: Set<string>): Move[] {
  const usage = new Usage();
  usage.rebuild(view);
  const nodes = usage.nodes().filter(({ node }) => acceptsTasks(node));
  const affinities = new Affinities(view);
  const moves = new Map<string, Move>();
  let attempts = 0;

  /** Moves the task in `usage` if that improves the distribution. */
  function tryMove(task: TaskRecord, from: NodeInfo, isImprovement: MoveCriterion): void {
    attempts++;
    const requirements = requirementsOf(view, task.group);
    usage.count(task, -1);
    const [to] = spreadOver(usage, requirements, now, affinities.of(task.serviceId));
    if (to) usage.reserve(to, requirements, task.id);
    if (to && to !== from && isImprovement(usage.pool(requirements), usage, task.serviceId, from, to)) {
      moves.set(task.id, { taskId: task.id, fromNodeId: from.node.id, toNodeId: to.node.id });
    } else {
      usage.release(task.id);
      usage.count(task, 1);
    }
  }

  /** Moves at most one task of each service, so that the next pass takes the new distribution into account. */
  function moveFrom(info: NodeInfo, isImprovement: MoveCriterion): void {
    const tried = new Set<string>();
    for (const task of view.recordsOnNode(info.node.id)) {
      if (moves.size >= max || attempts >= MAX_ATTEMPTS) break;
      if (only && !only.has(task.serviceId)) continue;
      if (tried.has(task.serviceId) || moves.has(task.id) || !isMovable(view, task)) continue;
      tried.add(task.serviceId);
      tryMove(task, info, isImprovement);
    }
  }

  for (const isImprovement of goals) {
    for (let before = -1; before < moves.size && moves.size < max; ) {
      before = moves.size;
      for (const info of nodes.toSorted((a, b) => b.tasks - a.tasks)) moveFrom(info, isImprovement);
    }
  }
  return [...moves.values()];
}

/** Whether a task can run on another node: it is running, not being replaced, no member, and has no data on its node. */
function isMovable(view: StoreView, task: TaskRecord): boolean {
  const service = view.service(task.serviceId);
  if (service?.spec?.mode?.$case !== "replicated" || isUpdating(service)) return false;
  if (!isWanted(task) || task.state !== TaskState.TASK_STATE_RUNNING) return false;
  if (task.specVersion !== service.specVersion || task.spec.members) return false;
  return !(task.spec.container?.mounts ?? []).some(({ type }) => type !== "tmpfs");
}

/** Whether the task, already counted on `to`, is better placed there than on `from`. */
type MoveCriterion = (pool: Pool, usage: Usage, serviceId: string, from: NodeInfo, to: NodeInfo) => boolean;

const spreadsBetter: MoveCriterion = (pool, usage, serviceId, from, to) => {
  const { inTo, inFrom } = countTasks(pool, usage, serviceId, from, to);
  return inTo < inFrom;
};

/** The service stays as evenly spread, also over nodes, and the node has fewer tasks. */
const isEmptier: MoveCriterion = (pool, usage, serviceId, from, to) => {
  const { inTo, inFrom } = countTasks(pool, usage, serviceId, from, to);
  const asFew = to.tasksOf(serviceId) <= from.tasksOf(serviceId) + 1;
  return inTo <= inFrom && asFew && to.tasks < from.tasks + 1;
};

/**
 * Compares the outermost branches that separate the two nodes. `inTo` counts the service's tasks in the destination branch
 * after the move, `inFrom` those in the source branch before it.
 */
function countTasks(pool: Pool, usage: Usage, serviceId: string, from: NodeInfo, to: NodeInfo) {
  const [toBranches, fromBranches] = [branchesOf(pool, to), branchesOf(pool, from)];
  const depth = toBranches.findIndex((branch, i) => branch !== fromBranches[i]);
  const [toBranch, fromBranch] = [toBranches[depth], fromBranches[depth]];
  if (!toBranch || !fromBranch) return { inTo: to.tasksOf(serviceId), inFrom: from.tasksOf(serviceId) + 1 };
  const counts = { inTo: 0, inFrom: 1 };
  for (const info of usage.nodesWithService(serviceId)) {
    const branches = branchesOf(pool, info);
    if (branches.includes(toBranch)) counts.inTo += info.tasksOf(serviceId);
    if (branches.includes(fromBranch)) counts.inFrom += info.tasksOf(serviceId);
  }
  return counts;
}

/** The branches that contain the node, from the root down. */
function branchesOf(pool: Pool, info: NodeInfo): Branch[] {
  const found: Branch[] = [];
  for (let branch: Branch | undefined = pool.candidateOf(info)?.leaf; branch; branch = branch.parent) {
    found.unshift(branch);
  }
  return found;
}
