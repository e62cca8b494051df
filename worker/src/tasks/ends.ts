import { type Task, TaskError, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ContainerState } from "@creel/shared/gen/engine/v1/container.ts";

/** How a container's process has ended. */
export interface Exit {
  exitCode: number;
  trouble: Trouble;
}

/** What is wrong with a task: a code for the managers, and a text for people. */
export interface Trouble {
  code: TaskError;
  text: string;
}

/** Someone has removed it. */
export const CONTAINER_GONE: Trouble = {
  code: TaskError.TASK_ERROR_CONTAINER_GONE,
  text: "the task's container no longer exists",
};

/** How a task has ended; `exitCode` only if its process has run. */
export interface End {
  state: TaskState;
  message: string;
  trouble?: Trouble;
  exitCode?: number;
}

/** The end of a task whose machine has shut down, lost power or lost its lease. One that must run at most once has failed, and is not replaced. */
export function interrupted({ spec }: Task, cause = ""): End {
  const text = cause || "its node shut down or lost power";
  return spec.restart?.condition === "none"
    ? failed("failed", { code: TaskError.TASK_ERROR_EXITED, text })
    : {
        state: TaskState.TASK_STATE_SHUTDOWN,
        message: text,
        ...(cause && { trouble: { code: TaskError.TASK_ERROR_EXITED, text } }),
      };
}

/** The end of a task that is stopped before this step. */
export const shutdownBefore = (step: string): End => ({
  state: TaskState.TASK_STATE_SHUTDOWN,
  message: `shutdown before it was ${step}`,
});
/** The end of a task that has failed. */
export const failed = (message: string, trouble: Trouble): End => ({
  state: TaskState.TASK_STATE_FAILED,
  message,
  trouble,
});

/** The end of a task whose process has run. Its error reads as in Docker. */
export function failedExit(exitCode: number, { code, text }: Trouble): End {
  const exit = `task: non-zero exit (${exitCode})`;
  return { ...failed("failed", { code, text: text === "" ? exit : `${exit}: ${text}` }), exitCode };
}

/** The exit code of a process that was killed with SIGKILL. */
const SIGKILLED = 137;
/** How long a program may take to exit after it has lost a child process. */
const EXIT_AFTER_KILL_NANOS = 30e9;

/** Whether the OOM killer has caused an exit. A wrapper script may exit with any code, but a job that exits with 0 has succeeded. */
export function isOomExit(task: Task, exitCode: number, state: ContainerState): boolean {
  if (!state.oomKilled || (exitCode === 0 && task.jobIteration > 0)) return false;
  return (
    exitCode === SIGKILLED ||
    Number(state.finishedNanos) - Number(state.oomKilledNanos ?? 0) < EXIT_AFTER_KILL_NANOS
  );
}
