// User-facing descriptions of why tasks terminated.
import { type Cause, CauseKind, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { StoreView, TaskRecord } from "./store/mod.ts";

/** A node's host name, or its id if the node was removed. */
export function nodeName(view: StoreView, id: string): string {
  return hostnameOf(view.node(id) ?? { id });
}

const EXIT = /^task: non-zero exit \((-?\d+)\)(?:: ([\s\S]*))?$/;

/** Shortens the error of a failed task: "exit 137, out of memory". */
export function failureText(err: string): string {
  const exit = EXIT.exec(err);
  if (!exit) return err.replace(/^task: /, "") || "it failed";
  return exit[2] ? `exit ${exit[1]}, ${exit[2]}` : `exit ${exit[1]}`;
}

/** Why the managers stopped a task; empty if it ended by itself. */
export function stopText(view: StoreView, cause: Cause): string {
  if (cause.kind === CauseKind.CAUSE_MODE) return cause.detail || "the service needs fewer tasks";
  return changeText(view, cause);
}

/** Describes the cluster change that caused tasks to be created or stopped. */
export function changeText(view: StoreView, { kind, subject, detail }: Cause): string {
  switch (kind) {
    case CauseKind.CAUSE_UPDATE:
      return detail || "the service was updated";
    case CauseKind.CAUSE_STOPPED:
      return "the service was stopped";
    case CauseKind.CAUSE_ROLLBACK:
      return "the service was rolled back";
    case CauseKind.CAUSE_NODE_DOWN:
      return `${nodeName(view, subject)} ${detail.replace(/^heartbeat failure: /, "") || "is down"}`;
    case CauseKind.CAUSE_NODE_DRAINED:
      return `${nodeName(view, subject)} is drained`;
    case CauseKind.CAUSE_NODE_REMOVED:
      return `${detail || nodeName(view, subject)} was removed from the cluster`;
    case CauseKind.CAUSE_NODE_UNFIT:
      return detail || "its node no longer meets the requirements of the service";
    case CauseKind.CAUSE_REBALANCE:
      return "the cluster was rebalanced";
    case CauseKind.CAUSE_VOLUME:
      return detail;
    case CauseKind.CAUSE_SURPLUS:
      return "another task of its slot is running";
    case CauseKind.CAUSE_SERVICE_REMOVED:
      return "the service was removed";
    default:
      return "";
  }
}

/** How a finished task ended, and on which node. */
export function terminationText(view: StoreView, task: TaskRecord): string {
  const onNode = task.nodeId === "" ? "" : ` on ${nodeName(view, task.nodeId)}`;
  switch (task.state) {
    case TaskState.TASK_STATE_COMPLETE:
      return `completed successfully${onNode}`;
    case TaskState.TASK_STATE_REJECTED:
      return `could not be set up${onNode}: ${task.err}`;
    case TaskState.TASK_STATE_FAILED:
      return `failed${onNode}: ${failureText(task.err)}`;
    case TaskState.TASK_STATE_ORPHANED:
      return `was lost${onNode}: ${task.message}`;
    default:
      return `was stopped${onNode}`;
  }
}
