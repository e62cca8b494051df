import type { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import { LEASES } from "@creel/shared/kinds/failover";
import { isUnderLease } from "@creel/shared/leases";
import type { StoreView, TaskRecord } from "../store/mod.ts";
import { dataVolumes } from "./names.ts";

/** A node's failover leases. */
export function leasesOn(view: StoreView, nodeId: string): Lease[] {
  const all = view.of(LEASES);
  return all.size === 0 ? [] : all.list().filter((lease) => lease.nodeId === nodeId);
}

/** Whether the task uses data that is failing over from its node. Other nodes must not reach it, even over open connections. */
export function isFenced(view: StoreView, task: TaskRecord): boolean {
  return leasesOn(view, task.nodeId).some(
    (lease) =>
      lease.state === "revoked" &&
      (isUnderLease(lease, task.spec.container.mounts) ||
        dataVolumes(view, task).some((name) => lease.volumes.includes(name))),
  );
}
