import { append, type Millis } from "@creel/shared";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Cause, CauseKind, type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ChangeSet,
  hasFailedDisk,
  inBatches,
  isDown,
  isDrained,
  isFinished,
  isLive,
  isShuttingDown,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { createTasks, newCause, setDesiredState } from "../actions.ts";
import { handoverOf, replacementState } from "../handover.ts";
import type { Loop, LoopContext, LoopResult } from "../loop.ts";
import { memberWait } from "../member-turns.ts";
import { awaitedUntil } from "./awaited-runs.ts";
import { MisplacedTasks } from "./misplaced-tasks.ts";
import { tasksToHandOver } from "./shutdown.ts";

/** After this time the tasks of a node that is down are orphaned. */
const ORPHAN_AFTER = 24 * 3_600_000;

/**
 * Stops tasks on nodes that are down, removed or drained, and replicas on nodes that no longer meet the constraints or
 * platforms of their service. On a node that is up, a running task stops once its replacement runs.
 */
export function nodes(): Loop {
  const misplaced = new MisplacedTasks();
  return (view, changed, context) => stopTasks(view, changed, context, misplaced.update(view, changed));
}

function stopTasks(
  view: StoreView,
  changed: ChangeSet,
  context: LoopContext,
  misplaced: TaskRecord[],
): LoopResult {
  const actions: Action[] = [];
  let wakeAt: Millis | undefined;
  const wake = (at: Millis) => {
    wakeAt = Math.min(wakeAt ?? at, at);
  };
  const changedNodes = findChangedNodes(view, changed);
  for (const node of view.nodes()) {
    if (isDown(node)) {
      const lost = view.recordsOnNode(node.id).filter((task) => {
        const until = isLive(task) ? awaitedUntil(view, node, task) : 0;
        if (until > context.now) wake(until);
        return until <= context.now;
      });
      append(actions, stopAll(lost, downCause(node)));
      const since = node.status?.since || (node.meta?.updatedAt ?? 0);
      if (context.now >= since + ORPHAN_AFTER) append(actions, orphan(view, node, context.now));
      else wake(since + ORPHAN_AFTER);
    } else if (isDrained(node)) {
      const cause = newCause(CauseKind.CAUSE_NODE_DRAINED, { subject: node.id });
      append(actions, moveTasks(view, view.recordsOnNode(node.id), cause, context, wake));
    } else if (isShuttingDown(node) || hasFailedDisk(node)) {
      const cause = isShuttingDown(node)
        ? downCause(node)
        : newCause(CauseKind.CAUSE_NODE_UNFIT, {
            subject: node.id,
            detail: "its node cannot write to its disk",
          });
      const stateless = tasksToHandOver(view, node.id, context.now);
      append(actions, moveTasks(view, stateless, cause, context, wake));
    }
  }
  for (const task of misplaced) {
    const cause = newCause(CauseKind.CAUSE_NODE_UNFIT, { subject: task.nodeId });
    append(actions, moveTasks(view, [task], cause, context, wake));
  }
  for (const id of changedNodes) {
    if (!view.node(id))
      append(
        actions,
        stopAll(view.recordsOnNode(id), newCause(CauseKind.CAUSE_NODE_REMOVED, { subject: id })),
      );
  }
  return wakeAt === undefined ? { actions } : { actions, wakeAt };
}

function findChangedNodes(view: StoreView, changed: ChangeSet): Set<string> {
  if (changed.full) {
    const ids = new Set(view.nodes().map((n) => n.id));
    for (const task of view.records()) if (task.nodeId !== "") ids.add(task.nodeId);
    return ids;
  }
  const ids = new Set(changed.nodes.keys());
  for (const { after } of changed.tasks.values()) if (after && after.nodeId !== "") ids.add(after.nodeId);
  return ids;
}

function downCause(node: Node): Cause {
  return newCause(CauseKind.CAUSE_NODE_DOWN, { subject: node.id, detail: node.status?.message ?? "" });
}

function stopAll(tasks: TaskRecord[], cause: Cause): Action[] {
  return setDesiredState(
    tasks.filter(isLive).map((t) => t.id),
    TaskState.TASK_STATE_SHUTDOWN,
    cause,
  );
}

function orphan(view: StoreView, node: Node, now: Millis): Action[] {
  const lost = view
    .recordsOnNode(node.id)
    .filter((t) => !isFinished(t) && t.state >= TaskState.TASK_STATE_ASSIGNED);
  return inBatches(lost).map((batch) => ({
    kind: {
      $case: "statusBatch",
      value: {
        nodeId: node.id,
        updates: batch.map((t) => ({
          taskId: t.id,
          status: {
            ...t.toTask().status,
            state: TaskState.TASK_STATE_ORPHANED,
            timestamp: now,
            message: "node has been down for 24 hours",
          },
        })),
      },
    },
  }));
}

/** Evicts tasks from a node. A running replica stops only once its replacement on another node is ready or has failed. */
function moveTasks(
  view: StoreView,
  tasks: TaskRecord[],
  cause: Cause,
  context: LoopContext,
  wake: (at: Millis) => void,
): Action[] {
  const stop: string[] = [];
  const actions: Action[] = [];
  for (const task of tasks) {
    if (!isWanted(task) || isFinished(task) || memberWait(view, task, context.now)) continue;
    const handover = handoverOf(view, task, context.now);
    if (!handover || task.state < TaskState.TASK_STATE_RUNNING) {
      stop.push(task.id);
    } else if (handover.state === "none") {
      const replacement: NewTask = {
        id: context.newId(),
        slot: task.slot,
        nodeId: "",
        desiredState: replacementState(view.service(task.serviceId)!),
      };
      append(actions, createTasks(task.serviceId, [replacement], cause));
    } else if (handover.state === "starting") {
      wake(handover.until);
    } else {
      stop.push(task.id);
    }
  }
  return [...actions, ...setDesiredState(stop, TaskState.TASK_STATE_SHUTDOWN, cause)];
}
