import { append, type Millis } from "@creel/shared";
import type { Move } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  acceptsTasks,
  isUpdating,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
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
  return plan(new MovePlanner(view, now, () => true), [spreadsBetter, isEmptier], max);
}

/** Like `planMoves`, but only improves the spread of the given services. */
export function planSpreading(view: StoreView, serviceIds: Set<string>, max: number, now: Millis): Move[] {
  if (serviceIds.size === 0) return [];
  return plan(new MovePlanner(view, now, (id) => serviceIds.has(id)), [spreadsBetter], max);
}

function plan(planner: MovePlanner, goals: MoveCriterion[], max: number): Move[] {
  const moves: Move[] = [];
  for (const isImprovement of goals) {
    for (let before = -1; before < moves.length && moves.length < max; ) {
      before = moves.length;
      for (const info of planner.fullestFirst()) {
        if (moves.length < max) append(moves, planner.movesFrom(info, max - moves.length, isImprovement));
      }
    }
  }
  return moves;
}

class MovePlanner {
  private readonly view: StoreView;
  private readonly now: Millis;
  private readonly concerns: (serviceId: string) => boolean;
  private readonly usage = new Usage();
  private readonly moved = new Set<string>();
  private attempts = 0;

  constructor(view: StoreView, now: Millis, concerns: (serviceId: string) => boolean) {
    this.concerns = concerns;
    this.view = view;
    this.now = now;
    this.usage.rebuild(view);
  }

  fullestFirst(): NodeInfo[] {
    return this.usage
      .nodes()
      .filter(({ node }) => acceptsTasks(node))
      .sort((a, b) => b.tasks - a.tasks);
  }

  /** Moves at most one task of each service, so that the next pass takes the new distribution into account. */
  movesFrom(info: NodeInfo, max: number, isImprovement: MoveCriterion): Move[] {
    const moves: Move[] = [];
    const tried = new Set<string>();
    for (const task of this.view.recordsOnNode(info.node.id)) {
      if (moves.length >= max || this.attempts >= MAX_ATTEMPTS) break;
      if (!this.concerns(task.serviceId)) continue;
      if (tried.has(task.serviceId) || this.moved.has(task.id) || !isMovable(this.view, task)) continue;
      tried.add(task.serviceId);
      const to = this.move(task, info, isImprovement);
      if (to) moves.push({ taskId: task.id, fromNodeId: info.node.id, toNodeId: to.node.id });
    }
    return moves;
  }

  /** Moves the task in `usage` if that improves the distribution. */
  private move(task: TaskRecord, from: NodeInfo, isImprovement: MoveCriterion): NodeInfo | undefined {
    this.attempts++;
    const { usage } = this;
    const requirements = requirementsOf(this.view, task.group);
    usage.count(task, -1);
    const pool = usage.pool(requirements);
    const serviceNodes = usage.nodesWithService(requirements.serviceId);
    const take = (info: NodeInfo) => usage.reserve(info, requirements, task.id);
    const to = spreadOver(pool, requirements, serviceNodes, this.now, take).next();
    if (to && to !== from && isImprovement(pool, usage, requirements.serviceId, from, to)) {
      this.moved.add(task.id);
      return to;
    }
    usage.release(task.id);
    usage.count(task, 1);
    return undefined;
  }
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
