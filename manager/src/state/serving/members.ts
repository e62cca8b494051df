import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { acceptsTraffic, type StoreView, type TaskRecord } from "../store/mod.ts";

/** Whether the service's replicas are members of an application-level cluster, such as a replicated database. */
export function hasMembers(service: Pick<Service, "spec"> | undefined): boolean {
  return service?.spec?.task?.members !== undefined;
}

/** Whether the service or task has a member check, which selects the tasks behind the service's address. */
export function hasMemberCheck(subject: Service | TaskRecord): boolean {
  const { members } = ("task" in subject.spec ? subject.spec.task : subject.spec) ?? {};
  return members !== undefined && members.check.length > 0;
}

/**
 * The healthy members that pass their check, most recently promoted first. Members that have passed since startup come last,
 * because a former primary may restart with its old configuration.
 */
export function passingMembers(view: StoreView, service: Service): TaskRecord[] {
  return view
    .recordsOfService(service.id)
    .filter((task) => acceptsTraffic(task) && task.checkExit === 0)
    .sort((a, b) => b.promotedAt - a.promotedAt || a.runningSince - b.runningSince || a.slot - b.slot);
}
