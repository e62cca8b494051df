// The ways in which a task can end, and the status that each produces.

import { type Task, TaskError, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ContainerState } from "@creel/shared/gen/engine/v1/container.ts";
import { createRedactor } from "@creel/shared/kinds/stack-env";

export interface Exit {
  exitCode: number;
  failure: TaskFailure;
}

/** An error code for the managers, and a message for users. */
export interface TaskFailure {
  code: TaskError;
  text: string;
}

/** What a node logs of a failure: its code. The text may quote values of `creel env`, which only the leader can redact. */
export function loggedFailure({ code }: TaskFailure): string | undefined {
  return Object.entries(TaskError).find(([, value]) => value === code)?.[0];
}

/** An error's message for a node's log. Any text in the task's spec, or a part of one, may be a value of `creel env`. */
export function redactedFor({ spec }: Task, message: string): string {
  const textsIn = (value: unknown): string[] => {
    if (typeof value === "object" && value !== null) return Object.values(value).flatMap(textsIn);
    if (typeof value !== "string") return [];
    return [value, value.slice(value.indexOf("=") + 1), ...value.split(/[\s=:/@,;&?"']+/)];
  };
  return createRedactor(textsIn(spec))(message);
}

/** The container was removed outside the worker. */
export const CONTAINER_GONE: TaskFailure = {
  code: TaskError.TASK_ERROR_CONTAINER_GONE,
  text: "the task's container no longer exists",
};

/** A task's final status. `exitCode` is set only if its process ran. */
export interface TaskOutcome {
  state: TaskState;
  message: string;
  failure?: TaskFailure;
  exitCode?: number;
}

/**
 * The outcome after a machine shutdown, power loss or lost lease. A task that must run at most once fails, and is not replaced.
 */
export function interrupted({ spec }: Task, cause = ""): TaskOutcome {
  const text = cause || "its node shut down or lost power";
  return spec.restart?.condition === "none"
    ? failed("failed", { code: TaskError.TASK_ERROR_EXITED, text })
    : {
        state: TaskState.TASK_STATE_SHUTDOWN,
        message: text,
        ...(cause && { failure: { code: TaskError.TASK_ERROR_EXITED, text } }),
      };
}

/** The outcome of a task that was stopped before this step. */
export const stoppedBeforeStep = (step: string): TaskOutcome => ({
  state: TaskState.TASK_STATE_SHUTDOWN,
  message: `shutdown before it was ${step}`,
});
export const failed = (message: string, failure: TaskFailure): TaskOutcome => ({
  state: TaskState.TASK_STATE_FAILED,
  message,
  failure,
});

/** The outcome of a task whose process failed. The error text matches Docker's. */
export function failedExit(exitCode: number, { code, text }: TaskFailure): TaskOutcome {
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
