import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dataMounts } from "@creel/shared/mount-kinds";
import type { TaskRecord } from "./task-row.ts";

export { acceptsTraffic } from "@creel/shared/readiness";

/** Whether the task has ended, or will never start. */
export function isFinished(task: TaskRecord): boolean {
  return task.state > TaskState.TASK_STATE_RUNNING;
}

/** Whether the task is desired to run, now or later. */
export function isWanted(task: TaskRecord): boolean {
  return task.desiredState <= TaskState.TASK_STATE_RUNNING;
}

/** Whether the task is wanted and has not ended. */
export function isLive(task: TaskRecord): boolean {
  return isWanted(task) && !isFinished(task);
}

/** Whether the task uses resources, addresses and ports of its node. */
export function occupiesNode(task: TaskRecord): boolean {
  return task.nodeId !== "" && task.state >= TaskState.TASK_STATE_ASSIGNED && !isFinished(task);
}

/** Whether the task ended with an error. */
export function hasFailed(task: TaskRecord): boolean {
  return task.state === TaskState.TASK_STATE_FAILED || task.state === TaskState.TASK_STATE_REJECTED;
}

/** Whether the task can write to a volume or directory that holds data. */
export function writesData({ spec }: Pick<TaskRecord, "spec">): boolean {
  return dataMounts(spec.container.mounts).length > 0;
}
