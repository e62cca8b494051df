import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasFailed, isJob, isLive, isOfCurrentRun, type StoreView, type TaskRecord } from "../store/mod.ts";

/** The tasks of a job's current run, or of another service's current spec. */
export function currentTasks(view: StoreView, service: Service): TaskRecord[] {
  const isCurrent = (task: TaskRecord) =>
    isJob(service) ? isOfCurrentRun(service, task) : task.specVersion === service.specVersion;
  return view.recordsOfService(service.id).filter(isCurrent);
}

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
