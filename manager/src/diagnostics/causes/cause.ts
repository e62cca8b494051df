import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { VerdictCode } from "@creel/shared/verdict";
import { errorCodeOf, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import { endText, nodeName, taskName } from "./format.ts";

/** Why a service has not converged. */
export interface VerdictCause {
  code: VerdictCode;
  /** For people; nothing decides by it. */
  text: string;
  /** The task that shows it. Its log may tell more. */
  task?: TaskRecord | undefined;
}

/** The code for a task that has ended. */
export function endCode(task: TaskRecord): VerdictCode {
  return task.state === TaskState.TASK_STATE_ORPHANED ? "node-down" : (errorCodeOf(task) ?? "ended");
}

/** The end of a task as the cause of a failure: "web.1 failed on node2: exit 1". */
export function endCause(view: StoreView, task: TaskRecord): VerdictCause {
  const text =
    task.state === TaskState.TASK_STATE_COMPLETE
      ? `exited with code 0 on ${nodeName(view, task.nodeId)}, but should keep running`
      : endText(view, task);
  return { code: endCode(task), text: `${taskName(view, task)} ${text}`, task };
}
