// Failover lease rules that the nodes and the leader must agree on. Changing these durations requires a new feature level.

import type { Lease } from "../gen/creel/cluster/v1/failover.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { isWithin } from "./data-files.ts";
import { hostPathOf, isFolder, isNamedVolume } from "./volume-mounts.ts";

/**
 * The lease term, measured from the node's request. Containers are killed when it expires. A lease is extended for a planned
 * absence of creeld, such as a reboot or an upgrade.
 */
export function leaseTermMs(isExtended: boolean): number {
  return isExtended ? 600_000 : 40_000;
}

/** Containers receive their stop signal this long before the lease expires. */
export const LEASE_GRACE_MS = 5_000;

/** Whether a task with these mounts needs the lease. */
export function isUnderLease({ volumes }: Pick<Lease, "volumes">, mounts: readonly Mount[]): boolean {
  return mounts.some((mount) => {
    const path = hostPathOf(mount);
    const mountsVolume = (name: string): boolean =>
      path === undefined
        ? isNamedVolume(mount) && mount.source === name
        : isFolder(name) && isWithin(name, path);
    return !mount.readOnly && volumes.some(mountsVolume);
  });
}
