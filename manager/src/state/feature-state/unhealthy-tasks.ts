// A node stops a task that becomes unhealthy, unless the leader has told it to spare the task. A spared task may only be waiting
// for its database. To restart it, the leader withdraws that protection, so a task that has recovered meanwhile survives.
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { HEALTH_RECORDS } from "@creel/shared/kinds/health";
import {
  type ChangeSet,
  changesOf,
  isJob,
  isUpdating,
  type StoreView,
  type TaskRecord,
} from "../store/mod.ts";
import { isComposeService } from "./compose-services.ts";
import { replannedServices, rolloutOf, servingTasks } from "./update-plan.ts";

/** Whether the task has been healthy, fails its check, and is not being stopped by the managers. */
export function isUnhealthy({ state, desiredState, err }: TaskRecord): boolean {
  return (
    state === TaskState.TASK_STATE_RUNNING && desiredState === TaskState.TASK_STATE_RUNNING && err !== ""
  );
}

/** Whether the task keeps running if it becomes unhealthy. */
export function isSpared(view: StoreView, task: TaskRecord): boolean {
  const service = view.service(task.serviceId);
  if (!service || !isComposeService(view, service)) return false;
  if (task.spec.members || isJob(service) || isOnTrial(view, service, task)) return false;
  return view.of(HEALTH_RECORDS).get(service.id)?.restarting !== task.id;
}

/** Whether an update or a probation is watching the task: it fails by the task's exit. */
function isOnTrial(view: StoreView, service: Service, task: TaskRecord): boolean {
  if (task.specVersion !== service.specVersion) return false;
  const rollout = rolloutOf(view, service);
  if (rollout && rollout.phase !== "keeping") return !rollout.earlier.includes(task.id);
  return isUpdating(service) && task.createdAt >= (service.updateStatus?.startedAt ?? 0);
}

/** The unhealthy tasks that get the service's traffic if it has no better ones. */
export function unhealthyBackends(view: StoreView, service: Service): TaskRecord[] {
  return servingTasks(view, service, (task) => isUnhealthy(task) && isSpared(view, task));
}

/** The services for whose tasks {@link isSpared} may have changed. */
export function servicesToReassess(view: StoreView, changes: ChangeSet): Service[] {
  const concernsAll =
    changes.full || changes.cluster || changesOf(DEPLOYMENTS, changes).some(({ before }) => !before);
  const services = concernsAll
    ? view.services()
    : [...new Set([...changes.services.keys(), ...replannedServices(changes)])].flatMap(
        (id) => view.service(id) ?? [],
      );
  return services.filter((service) => isComposeService(view, service));
}
