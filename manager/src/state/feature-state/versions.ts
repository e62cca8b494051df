// Until its canary is promoted, a service has two versions. Loops keep the tasks of each as if it were the only one.
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import type { StoreView, TaskRecord } from "../store/mod.ts";
import { updatePlanOf } from "./update-plan.ts";

/** A service as one of its versions. `oldVersion` is set for the old one beside a canary, and `createTasks` needs it. */
export type ServiceVersion = Service & { oldVersion?: number };

/** The number of slots with a task of the new version; undefined unless the service has a canary that is not promoted. */
export function canaryReplicas(view: StoreView, service: Service): number | undefined {
  return view.of(ROLLOUTS).get(service.id)?.plan.canary && updatePlanOf(view, service).canary?.replicas;
}

export const hasTwoVersions = (view: StoreView, service: Service): boolean =>
  canaryReplicas(view, service) !== undefined;

/** The version that has all of the service's replicas: beside a canary, the old one. */
export function mainVersion(view: StoreView, service: Service): ServiceVersion {
  const { previousSpec: spec } = service;
  const oldVersion = hasTwoVersions(view, service) && updatePlanOf(view, service).canary?.oldVersion;
  if (!oldVersion || !spec) return service;
  return {
    ...service,
    spec,
    specVersion: oldVersion,
    oldVersion,
    previousSpec: undefined,
    updateStatus: undefined,
  };
}

/** The task's service, as the version that replaces the task if it is lost. */
export function versionOf(view: StoreView, task: TaskRecord): ServiceVersion | undefined {
  const service = view.service(task.serviceId);
  return service && task.specVersion !== service.specVersion ? mainVersion(view, service) : service;
}
