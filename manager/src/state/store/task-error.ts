// The typed errors of tasks.
import { TaskError, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskErrorCode } from "@creel/shared/verdict";
import type { TaskRecord } from "./task-row.ts";

const CODES: Partial<Record<TaskError, TaskErrorCode>> = {
  [TaskError.TASK_ERROR_REJECTED]: "rejected",
  [TaskError.TASK_ERROR_VOLUME_IN_USE]: "volume-in-use",
  [TaskError.TASK_ERROR_NOT_STARTED]: "not-started",
  [TaskError.TASK_ERROR_EXITED]: "exited",
  [TaskError.TASK_ERROR_OUT_OF_MEMORY]: "out-of-memory",
  [TaskError.TASK_ERROR_UNHEALTHY]: "unhealthy",
  [TaskError.TASK_ERROR_UNREACHABLE]: "unreachable",
  [TaskError.TASK_ERROR_LISTENS_ELSEWHERE]: "unreachable",
  [TaskError.TASK_ERROR_UNROUTABLE]: "unreachable",
  [TaskError.TASK_ERROR_NOT_LISTENING]: "unreachable",
  [TaskError.TASK_ERROR_NEVER_HEALTHY]: "unhealthy",
  [TaskError.TASK_ERROR_LISTENS_UNHEALTHY]: "unhealthy",
  [TaskError.TASK_ERROR_BAD_ANSWERS]: "bad-answers",
  [TaskError.TASK_ERROR_HOOK_FAILED]: "hook-failed",
  [TaskError.TASK_ERROR_NEIGHBOUR_ENDED]: "neighbour-ended",
  [TaskError.TASK_ERROR_CONTAINER_GONE]: "container-gone",
  [TaskError.TASK_ERROR_INTERNAL]: "internal",
};

/** The task's error code, or undefined. A waiting or running task can have one too. */
export function errorCodeOf(task: TaskRecord): TaskErrorCode | undefined {
  const { state, err, errCode } = task;
  if (state === TaskState.TASK_STATE_REJECTED) return "rejected";
  if (err === "" && state !== TaskState.TASK_STATE_FAILED) return undefined;
  if (state < TaskState.TASK_STATE_PENDING) return "no-address";
  if (state === TaskState.TASK_STATE_PENDING) return "no-place";
  return CODES[errCode] ?? "internal";
}

/**
 * Whether the task failed before its process ran. This is usually the node's fault: it has no such image, device or mount
 * source.
 */
export function couldNotStart(task: TaskRecord): boolean {
  const code = errorCodeOf(task);
  return code === "rejected" || code === "not-started";
}

/** Whether the proxy cannot reach the task because of a wrong port, address or network, rather than a slow start. */
export function isMisdirected({ errCode }: TaskRecord): boolean {
  return errCode === TaskError.TASK_ERROR_LISTENS_ELSEWHERE || errCode === TaskError.TASK_ERROR_UNROUTABLE;
}

/** Whether the task is starting only because it lacks a port that its predecessor served. */
export function awaitsPorts({ state, errCode }: TaskRecord): boolean {
  return state === TaskState.TASK_STATE_STARTING && errCode === TaskError.TASK_ERROR_NOT_LISTENING;
}

/** Whether the task is still starting, although it has used up the retries of its health check. */
export function isNeverHealthy({ errCode }: TaskRecord): boolean {
  return errCode === TaskError.TASK_ERROR_NEVER_HEALTHY || errCode === TaskError.TASK_ERROR_LISTENS_UNHEALTHY;
}

/**
 * Whether the task, or the one it replaces, failed because its image was not found. All releases use Docker's message for that.
 */
export function lacksImage({ err, madeBy }: TaskRecord): boolean {
  return (err || madeBy?.detail || "").startsWith("No such image: ");
}

/** Whether the task could not start because its command does not exist. The messages are Docker's. */
export function lacksCommand(task: TaskRecord): boolean {
  const isNotFound = /executable file not found|no such file or directory/.test(task.err);
  return couldNotStart(task) && task.err.includes("exec: ") && isNotFound;
}
