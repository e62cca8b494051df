import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { versionOf } from "../../../state/feature-state/mod.ts";
import {
  isDrained,
  isFinished,
  isJob,
  isOfCurrentRun,
  isPerNode,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { fitsSpec, suitsData } from "../../scheduler/mod.ts";
import { newCause } from "../actions.ts";
import type { Loop } from "../loop.ts";
import { backendTasks } from "../lost-tasks.ts";
import { byAge, tasksInSlot } from "../slots.ts";

/**
 * Resumes the surviving tasks of a node that reconnects after being down, unless another node has taken over their slots. The
 * dispatcher withholds the node's assignments until this loop has decided, so its agent never sees the stop.
 */
export const returns: Loop = (view, changed, { now }) => {
  const actions: Action[] = [];
  let isDeferred = false;
  for (const node of view.nodes()) {
    const ids = node.status?.survivors?.taskIds;
    if (!ids) continue;
    // wait a round: other loops are about to fill the slots of tasks that were just stopped
    if (changed.full || ids.some((id) => changed.tasks.has(id))) {
      isDeferred = true;
      continue;
    }
    const resumed = ids.flatMap((id) => {
      const task = view.record(id);
      const replacements = task && mayResume(view, node, task) && waitingReplacements(view, task);
      return replacements ? [{ id, replacements }] : [];
    });
    const value = {
      nodeId: node.id,
      taskIds: resumed.map(({ id }) => id),
      replacementIds: resumed.flatMap(({ replacements }) => replacements.map(({ id }) => id)),
      cause: newCause(CauseKind.CAUSE_SURPLUS),
    };
    actions.push({ kind: { $case: "resumeTasks", value } });
  }
  return isDeferred ? { actions, wakeAt: now + 1 } : { actions };
};

/** Whether the loss of the node was the only reason to stop the task, and there has been no other since. */
function mayResume(view: StoreView, node: Node, task: TaskRecord): boolean {
  const service = versionOf(view, task);
  if (!service || service.stopped || isFinished(task) || task.desiredState !== TaskState.TASK_STATE_SHUTDOWN)
    return false;
  if (task.stoppedBy?.kind !== CauseKind.CAUSE_NODE_DOWN || isDrained(node)) return false;
  const isCurrent = isJob(service) ? isOfCurrentRun(service, task) : task.specVersion === service.specVersion;
  return isCurrent && fitsSpec(task.spec, node) && suitsData(view, task);
}

/** The replacements to stop if the task resumes; undefined if the task cannot reclaim its slot. */
function waitingReplacements(view: StoreView, task: TaskRecord): TaskRecord[] | undefined {
  const service = view.service(task.serviceId);
  if (!service) return undefined;
  const competitors = tasksInSlot(view, service, task).filter(
    (other) => other !== task && (isWanted(other) || byAge(other, task) > 0),
  );
  const assigned = competitors.filter(({ state }) => state >= TaskState.TASK_STATE_ASSIGNED);
  if (assigned.some(({ nodeId }) => nodeId === task.nodeId)) return undefined;
  // stopping a task that gets the traffic would leave a gap until its replacement is ready
  if (assigned.length > 0 && !backendTasks(view, service).includes(task)) return undefined;
  const waiting = competitors.filter(isWanted);
  // a numbered slot without a wanted task is not needed any more, or may get one in this round
  return waiting.length > 0 || isPerNode(service) ? waiting : undefined;
}
