import type { WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import { type Cause, CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StoreView, TaskRecord } from "../../state/store/mod.ts";
import { changeText, failureText, nodeName } from "../../state/task-texts.ts";

export { failureText, nodeName, stopText, terminationText } from "../../state/task-texts.ts";

/** A cause with defaults for the fields that are not in `more`. */
export function newCause(
  code: WhyCause["code"],
  at: number,
  text: string,
  more: Partial<WhyCause> = {},
): WhyCause {
  return { code, at, until: 0, text, tasks: [], count: 0, ...more };
}

/** The name of a task in `service ps`: SERVICE.SLOT, or SERVICE.NODE for a global service once it has a node. */
export function taskName(view: StoreView, task: TaskRecord): string {
  return [task.group.serviceName, task.slot || nodeName(view, task.nodeId)].filter(Boolean).join(".");
}

/** Why a task was created. */
export function creationText(view: StoreView, cause: Cause): string {
  switch (cause.kind) {
    case CauseKind.CAUSE_MODE:
      return "the service spec requires it";
    case CauseKind.CAUSE_STOPPED:
    case CauseKind.CAUSE_ENDED:
      return "the service was started";
    case CauseKind.CAUSE_RESTART:
      return cause.count === 0
        ? `replaced an earlier task${cause.detail && `: ${failureText(cause.detail)}`}`
        : `restarted ${plural(cause.count, "time")}: ${cause.detail ? failureText(cause.detail) : "it completed"}`;
    default:
      return changeText(view, cause);
  }
}
