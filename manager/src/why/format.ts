import type { WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import { type Cause, CauseKind, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { StoreView, TaskRecord } from "../store/mod.ts";

/** A cause with defaults for the fields that are not in `more`. */
export function newCause(
  code: WhyCause["code"],
  at: number,
  text: string,
  more: Partial<WhyCause> = {},
): WhyCause {
  return { code, at, until: 0, text, tasks: [], count: 0, ...more };
}

/** A node's host name, or its id if the node was removed. */
export function nodeName(view: StoreView, id: string): string {
  return hostnameOf(view.node(id) ?? { id });
}

/** The name of a task in `service ps`: SERVICE.SLOT, or SERVICE.NODE for a global service. */
export function taskName(view: StoreView, task: TaskRecord): string {
  return `${task.group.serviceName}.${task.slot || nodeName(view, task.nodeId)}`;
}

const EXIT = /^task: non-zero exit \((-?\d+)\)(?:: ([\s\S]*))?$/;

/** Shortens the error of a failed task: "exit 137, out of memory". */
export function failureText(err: string): string {
  const exit = EXIT.exec(err);
  if (!exit) return err.replace(/^task: /, "") || "it failed";
  return exit[2] ? `exit ${exit[1]}, ${exit[2]}` : `exit ${exit[1]}`;
}

/** Why a task was created. */
export function creationText(view: StoreView, cause: Cause): string {
  switch (cause.kind) {
    case CauseKind.CAUSE_MODE:
      return "the service spec requires it";
    case CauseKind.CAUSE_RESTART:
      return cause.count === 0
        ? `replaced a task of an earlier spec: ${failureOrCompletion(cause.detail)}`
        : `restarted ${plural(cause.count, "time")}: ${failureOrCompletion(cause.detail)}`;
    default:
      return changeText(view, cause);
  }
}

/** Why the managers stopped a task; empty if it ended by itself. */
export function stopText(view: StoreView, cause: Cause): string {
  if (cause.kind === CauseKind.CAUSE_MODE) return "the service needs fewer tasks";
  return changeText(view, cause);
}

function changeText(view: StoreView, { kind, subject, detail }: Cause): string {
  switch (kind) {
    case CauseKind.CAUSE_UPDATE:
      return "the service was updated";
    case CauseKind.CAUSE_ROLLBACK:
      return "the service was rolled back";
    case CauseKind.CAUSE_NODE_DOWN:
      return `${nodeName(view, subject)} ${detail.replace(/^heartbeat failure: /, "") || "is down"}`;
    case CauseKind.CAUSE_NODE_DRAINED:
      return `${nodeName(view, subject)} is drained`;
    case CauseKind.CAUSE_NODE_REMOVED:
      return `${detail || nodeName(view, subject)} was removed from the cluster`;
    case CauseKind.CAUSE_NODE_UNFIT:
      return "its node no longer meets the requirements of the service";
    case CauseKind.CAUSE_REBALANCE:
      return "the cluster was rebalanced";
    case CauseKind.CAUSE_SURPLUS:
      return "another task of its slot is running";
    case CauseKind.CAUSE_SERVICE_REMOVED:
      return "the service was removed";
    default:
      return "";
  }
}

function failureOrCompletion(detail: string): string {
  return detail === "" ? "it completed" : failureText(detail);
}

/** How a finished task ended, and on which node. */
export function endText(view: StoreView, task: TaskRecord): string {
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
