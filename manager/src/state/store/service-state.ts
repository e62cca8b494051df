import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskRecord } from "./task-row.ts";

export function isReplicated(service: Service): boolean {
  return service.spec?.mode?.$case === "replicated";
}

export function isGlobal(service: Service): boolean {
  return service.spec?.mode?.$case === "global";
}

/** Whether the service's tasks run to completion. */
export function isJob(service: Pick<Service, "spec">): boolean {
  const mode = service.spec?.mode?.$case;
  return mode === "replicatedJob" || mode === "globalJob";
}

/** Whether the service has one task on each node instead of a number of replicas. */
export function isPerNode(service: Pick<Service, "spec">): boolean {
  const mode = service.spec?.mode?.$case;
  return mode === "global" || mode === "globalJob";
}

/** Whether an update or a rollback of the service is in progress. */
export function isUpdating({ updateStatus }: Service): boolean {
  return updateStatus?.state === "updating" || updateStatus?.state === "rollback_started";
}

/** The stack of a service, secret or config; undefined if it belongs to none. */
export function stackOf(
  object: { spec?: { labels: Record<string, string> } } | undefined,
): string | undefined {
  return object?.spec?.labels["com.docker.stack.namespace"];
}

/** Whether the task belongs to the job's current run. A new value of a secret changes the spec version, but starts no run. */
export function isOfCurrentRun(job: Service, task: TaskRecord): boolean {
  return task.group.jobIteration === job.jobStatus?.iteration;
}

/** Identifies the task's slot within its service: its number, or the node of a global service. */
export function slotOf(service: Service, task: TaskRecord): number | string {
  return isPerNode(service) ? task.nodeId : task.slot;
}
