import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskRecord } from "./task-row.ts";
import { acceptsTraffic } from "./task-state.ts";
import type { StoreView } from "./view.ts";

/** Whether the service's replicas are the members of a cluster of their own. */
export function hasMembers(service: Pick<Service, "spec"> | undefined): boolean {
  return service?.spec?.task?.members !== undefined;
}

/** Whether a check decides which tasks of this service, or whether this task, get the service's address. */
export function hasMemberCheck(of: Service | TaskRecord): boolean {
  const { members } = ("task" in of.spec ? of.spec.task : of.spec) ?? {};
  return members !== undefined && members.check.length > 0;
}

/**
 * The healthy members that pass their check, the last to be promoted first. One that has passed since its start comes after those: a
 * former primary may start with its old configuration.
 */
export function passingMembers(view: StoreView, service: Service): TaskRecord[] {
  return view
    .recordsOfService(service.id)
    .filter((task) => acceptsTraffic(task) && task.checkExit === 0)
    .sort((a, b) => b.promotedAt - a.promotedAt || a.runningSince - b.runningSince || a.slot - b.slot);
}
