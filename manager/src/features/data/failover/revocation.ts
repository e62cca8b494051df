// When a lease is revoked, and until when its tasks could write. README.md has the table.

import { type Millis, maxOf } from "@creel/shared";
import type { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import { isUnderLease, leaseTermMs } from "@creel/shared/leases";
import { lostTaskVerdict } from "../../../orchestration/loops/lost-tasks.ts";
import { replacementOf } from "../../../state/locations/mod.ts";
import { nodeCondition } from "../../../state/node-condition.ts";
import {
  isDown,
  isShuttingDown,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { continuousOf } from "../../volume-inventory/labels.ts";
import { failoverGroups, isLeaseOf } from "./policy.ts";

/** The usual time from a dead node being marked down to its lease expiring. A node that kept renewing could write for longer. */
const DOWN_TO_EXPIRY_MS = 30_000;

/** The tasks that run under the lease, or did. */
export function tasksUnder(view: StoreView, lease: Lease): TaskRecord[] {
  return view.recordsOnNode(lease.nodeId).filter(({ spec }) => isUnderLease(lease, spec.container.mounts));
}

/** Whether the tasks serve although their node has no working creeld, so that a failover would only lose writes. */
export function servesWithoutCreeld(view: StoreView, lease: Lease): boolean {
  const instances = failoverGroups(view).find((group) => isLeaseOf(lease, group))?.instances ?? [];
  // Synchronous commits block without creeld, and their failover loses nothing.
  if (instances.some(({ services, name }) => continuousOf(services, name)?.synchronous)) return false;
  if (lease.volumes.some((name) => replacementOf(view, name))) return false;
  if (!isDown(view.node(lease.nodeId))) return true;
  return tasksUnder(view, lease).some((task) => lostTaskVerdict(view, task) === "fallback");
}

/** The change that revokes the lease of a failed source. Undefined while its node still has time to return. */
export function revocationOf(
  view: StoreView,
  lease: Lease,
  hasExpired: boolean,
  now: Millis,
): Partial<Lease> | undefined {
  const node = view.node(lease.nodeId);
  const downAt = node?.status?.since ?? now;
  if (!isDown(node)) return { state: "revoked", lostAt: now, stoppedAt: now };
  if (!hasExpired) return undefined;
  if (isShuttingDown(node)) {
    if (now < downAt + leaseTermMs(true)) return undefined;
    const ends = tasksUnder(view, lease).map((task) => (occupiesNode(task) ? now : task.updatedAt));
    return { state: "revoked", lostAt: downAt, stoppedAt: ends.length > 0 ? maxOf(ends) : now };
  }
  const { activeUntil = now, extended } = lease;
  const stoppedAt = Math.min(activeUntil + leaseTermMs(false), now);
  // its tasks have had traffic until the end of the lease
  if (nodeCondition(view, lease.nodeId) === "reachable")
    return { state: "revoked", lostAt: stoppedAt, stoppedAt };
  const lostAt = Math.min(activeUntil, Math.max(downAt, extended ? now : now - DOWN_TO_EXPIRY_MS));
  return { state: "revoked", lostAt, stoppedAt };
}
