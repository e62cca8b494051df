import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentTasks } from "../causes/progress.ts";
import { hasFailed, isLive, type StoreView, type TaskRecord } from "../store/mod.ts";

/** Whether a task of a service that runs once has failed, and none has done its work since. */
export function hasFailedRun(view: StoreView, service: Service): boolean {
  const tasks = currentTasks(view, service);
  const isMadeUp = (failed: TaskRecord) =>
    tasks.some(
      (task) =>
        task.slot === failed.slot &&
        (service.spec?.mode?.$case !== "globalJob" || task.nodeId === failed.nodeId) &&
        (task.state === TaskState.TASK_STATE_COMPLETE ||
          (isLive(task) && task.state === TaskState.TASK_STATE_RUNNING)),
    );
  return tasks.some((task) => hasFailed(task) && !isMadeUp(task));
}
