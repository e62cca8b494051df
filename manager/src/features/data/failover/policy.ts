// The label creel.failover: which data fails over, and how much of it may be lost.

import type { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { LEASES } from "@creel/shared/kinds/failover";
import { policyOf } from "@creel/shared/policy";
import { failedDiskOf } from "../../../state/locations/places.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";
import { type ColocationGroup, colocationGroups } from "../standby/groups.ts";

/** Volumes of one node that fail over together. */
export interface FailoverGroup extends ColocationGroup {
  /** The service with the strictest data loss limit. */
  service: Service;
  maxLossMs: number;
}

/** Whether leases may exist. With fewer than three managers, losing one loses quorum: all leases would expire, and no leader could fail over. */
export function hasEnoughManagers(view: StoreView): boolean {
  return view.nodes().filter(({ manager }) => manager).length >= 3;
}

export function usesFailover(view: StoreView): boolean {
  return view.services().some(({ spec }) => policyOf(spec).failover);
}

/** All failover groups, including those whose node is down. */
export function failoverGroups(view: StoreView): FailoverGroup[] {
  if (!usesFailover(view)) return [];
  return colocationGroups(view).flatMap((group) => {
    const labelled = group.services.flatMap((service) => {
      const maxLossMs = policyOf(service.spec).failover?.maxLossMs;
      return maxLossMs ? { service, maxLossMs } : [];
    });
    const [strictest] = labelled.sort((a, b) => a.maxLossMs - b.maxLossMs);
    return strictest ? { ...group, ...strictest } : [];
  });
}

/** Whether the node is down, or the disk of one of these volumes has failed. */
export function hasNodeOrDiskFailed(
  view: StoreView,
  { nodeId, volumes }: Pick<Lease, "nodeId" | "volumes">,
): boolean {
  const node = view.node(nodeId);
  return isDown(node) || volumes.some((name) => failedDiskOf(node, name));
}

/** Whether the lease is for exactly these volumes. A lost group may lack the read-only directories that its standby node has. */
export function isLeaseOf(lease: Lease, { nodeId, volumes, instances }: FailoverGroup): boolean {
  if (lease.nodeId !== nodeId || !volumes.every((name) => lease.volumes.includes(name))) return false;
  return volumes.length === lease.volumes.length || instances.some(({ state }) => state !== "present");
}

/** The lease of a group, if it has one. */
export function leaseOf(view: StoreView, group: FailoverGroup): Lease | undefined {
  return view.list(LEASES).find((lease) => isLeaseOf(lease, group));
}
