import { append, type Millis, minOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Cause, CauseKind, type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { versionOf } from "../../../state/feature-state/mod.ts";
import {
  hasFailedDisk,
  inBatches,
  isDown,
  isDrained,
  isLive,
  isShuttingDown,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { newCause, stopTasks } from "../actions.ts";
import { changedTasks } from "../changed-services.ts";
import { handoverOf, startHandover } from "../handover.ts";
import { type Loop, type LoopContext, type LoopResult, mergeResults } from "../loop.ts";
import { memberWait } from "../member-stops.ts";
import { awaitedUntil } from "./awaited-runs.ts";
import { misplacedTasks } from "./misplaced-tasks.ts";
import { tasksToHandOver } from "./shutdown.ts";

/** After this time the tasks of a node that is down are orphaned. */
const ORPHAN_AFTER = 24 * 3_600_000;

/**
 * Stops tasks on nodes that are down, removed or drained, and replicas on nodes that no longer meet the constraints or
 * platforms of their service. On a node that is up, a running task stops once its replacement runs.
 */
export function nodes(): Loop {
  let misplaced: TaskRecord[] = [];
  return (view, changed, context) => {
    const results = view.nodes().map((node) => reconcileNode(view, node, context));
    misplaced = misplacedTasks(view, changed, misplaced);
    for (const task of misplaced) {
      const cause = newCause(CauseKind.CAUSE_NODE_UNFIT, { subject: task.nodeId });
      results.push(moveTasks(view, [task], cause, context));
    }
    const nodeIds = new Set(changed.nodes.keys());
    for (const { nodeId } of changedTasks(view, changed)) nodeIds.add(nodeId);
    for (const id of nodeIds) {
      if (id === "" || view.node(id)) continue;
      const cause = newCause(CauseKind.CAUSE_NODE_REMOVED, { subject: id });
      results.push({ actions: stopTasks(view.recordsOnNode(id).filter(isLive), cause) });
    }
    return mergeResults(results);
  };
}

function reconcileNode(view: StoreView, node: Node, context: LoopContext): LoopResult {
  if (isDown(node)) return stopLostTasks(view, node, context.now);
  if (isDrained(node)) {
    const cause = newCause(CauseKind.CAUSE_NODE_DRAINED, { subject: node.id });
    return moveTasks(view, view.recordsOnNode(node.id), cause, context);
  }
  if (!isShuttingDown(node) && !hasFailedDisk(node)) return { actions: [] };
  const cause = isShuttingDown(node)
    ? downCause(node)
    : newCause(CauseKind.CAUSE_NODE_UNFIT, { subject: node.id, detail: "its node cannot write to its disk" });
  return moveTasks(view, tasksToHandOver(view, node.id, context.now), cause, context);
}

function stopLostTasks(view: StoreView, node: Node, now: Millis): LoopResult {
  const live = view.recordsOnNode(node.id).filter(isLive);
  const lost = live.filter((task) => awaitedUntil(view, node, task) <= now);
  const actions = stopTasks(lost, downCause(node));
  const orphanAt = (node.status?.since || (node.meta?.updatedAt ?? 0)) + ORPHAN_AFTER;
  if (orphanAt <= now) append(actions, orphan(view, node, now));
  const deadlines = [orphanAt, ...live.map((task) => awaitedUntil(view, node, task))];
  return { actions, wakeAt: minOf(deadlines.filter((at) => at > now)) };
}

function downCause(node: Node): Cause {
  return newCause(CauseKind.CAUSE_NODE_DOWN, { subject: node.id, detail: node.status?.message ?? "" });
}

function orphan(view: StoreView, node: Node, now: Millis): Action[] {
  const orphaned = { state: TaskState.TASK_STATE_ORPHANED, message: "node has been down for 24 hours" };
  const all = view
    .recordsOnNode(node.id)
    .filter(occupiesNode)
    .map((task) => ({ taskId: task.id, status: { ...task.toTask().status, ...orphaned, timestamp: now } }));
  return inBatches(all).map((updates) => ({
    kind: { $case: "statusBatch", value: { nodeId: node.id, updates } },
  }));
}

/** Evicts tasks from a node. A running replica stops only once its replacement on another node is ready or has failed. */
function moveTasks(view: StoreView, tasks: TaskRecord[], cause: Cause, context: LoopContext): LoopResult {
  const stop: TaskRecord[] = [];
  const created: Action[] = [];
  const deadlines: Millis[] = [];
  for (const task of tasks) {
    if (!isLive(task) || memberWait(view, task, context.now)) continue;
    const isRunning = task.state === TaskState.TASK_STATE_RUNNING;
    const handover = isRunning ? handoverOf(view, task, context.now) : undefined;
    if (handover?.state === "none")
      append(created, startHandover(versionOf(view, task)!, task, context.newId(), cause));
    else if (handover?.state === "starting") deadlines.push(handover.until);
    else stop.push(task);
  }
  return { actions: [...created, ...stopTasks(stop, cause)], wakeAt: minOf(deadlines) };
}
