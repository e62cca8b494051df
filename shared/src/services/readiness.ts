import { TaskState } from "../gen/creel/cluster/v1/objects.ts";

/** The one meaning of "ready": the task has finished starting, is not unhealthy and is not being stopped. */
export function acceptsTraffic(task: { state: TaskState; err: string; desiredState: TaskState }): boolean {
  return (
    task.state === TaskState.TASK_STATE_RUNNING &&
    task.err === "" &&
    task.desiredState === TaskState.TASK_STATE_RUNNING
  );
}
