import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { VerdictCode } from "@creel/shared/verdict";
import { errorCodeOf, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import { nodeName, taskName, terminationText } from "./format.ts";

/** Why a service has not converged. */
export interface VerdictCause {
  code: VerdictCode;
  /** For display only; logic must use `code`. */
  text: string;
  /** An affected task, whose log may have details. */
  task?: TaskRecord | undefined;
}

/** The cause code for a terminated task. */
export function terminationCode(task: TaskRecord): VerdictCode {
  return task.state === TaskState.TASK_STATE_ORPHANED ? "node-down" : (errorCodeOf(task) ?? "ended");
}

/** Describes a task's termination as a failure cause: "web.1 failed on node2: exit 1". */
export function terminationCause(view: StoreView, task: TaskRecord): VerdictCause {
  const text =
    task.state === TaskState.TASK_STATE_COMPLETE
      ? `exited with code 0 on ${nodeName(view, task.nodeId)}, but should keep running`
      : terminationText(view, task);
  return { code: terminationCode(task), text: `${taskName(view, task)} ${text}`, task };
}
