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
import { Ranking } from "./ranking.ts";
import { hasSize, requirementsOf } from "./requirements.ts";
import { Usage } from "./usage.ts";

/** Limit of tasks examined; a further rebalance continues from there. */
const MAX_ATTEMPTS = 20_000;

/**
 * Selects at most `max` tasks whose move to another node makes the cluster more even: first each service by its
 * ranking, then all tasks over all nodes. Starts with the fullest nodes; the scheduler determines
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

function plan(view: StoreView, goals: Goal[], max: number, now: Millis, only?: Set<string>): Move[] {
  const usage = new Usage();
  usage.rebuild(view);
  const nodes = usage.nodes().filter(({ node }) => acceptsTasks(node));
  const affinities = new Affinities(view);
  const moves = new Map<string, Move>();
  let attempts = 0;

  /** Moves the task in `usage` if that improves the distribution. */
  function tryMove(task: TaskRecord, from: NodeInfo, goal: Goal): void {
    attempts++;
    const requirements = requirementsOf(view, task.group);
    usage.count(task, -1);
    const to = goal(new Ranking(usage, requirements, now, affinities.of(task.serviceId)), from, task);
    if (to) {
      usage.reserve(to, requirements, task.id);
      moves.set(task.id, { taskId: task.id, fromNodeId: from.node.id, toNodeId: to.node.id });
    } else usage.count(task, 1);
  }

  /** Moves at most one task of each service, so that the next pass takes the new distribution into account. */
  function moveFrom(info: NodeInfo, goal: Goal): void {
    const tried = new Set<string>();
    for (const task of view.recordsOnNode(info.node.id)) {
      if (moves.size >= max || attempts >= MAX_ATTEMPTS) break;
      if (only && !only.has(task.serviceId)) continue;
      if (tried.has(task.serviceId) || moves.has(task.id) || !isMovable(view, task)) continue;
      tried.add(task.serviceId);
      tryMove(task, info, goal);
    }
  }

  for (const goal of goals) {
    for (let before = -1; before < moves.size && moves.size < max; ) {
      before = moves.size;
      for (const info of nodes.toSorted((a, b) => b.tasks - a.tasks)) moveFrom(info, goal);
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

/** Finds a better node for a task that has been taken off `from`. */
type Goal = (ranking: Ranking, from: NodeInfo, task: TaskRecord) => NodeInfo | undefined;

const spreadsBetter: Goal = (ranking, from) => ranking.betterThan(from);

/** The service stays as well placed, also over nodes, and the node has a smaller reserved share or, for a task without a size, fewer tasks. */
const isEmptier: Goal = (ranking, from, { serviceId, spec }) => {
  const [to] = ranking.best();
  if (!to || ranking.compare(to, from) > 0 || to.tasksOf(serviceId) > from.tasksOf(serviceId))
    return undefined;
  const isLessBusy = hasSize(spec) ? to.load(true) < from.load(true) : to.tasks < from.tasks;
  return isLessBusy && ranking.missesOfOthers(to) <= ranking.missesOfOthers(from) ? to : undefined;
};
