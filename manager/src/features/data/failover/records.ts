// Keeps the stored leases and failovers in line with labels, volumes and restores.

import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { type Failover, Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { FAILOVERS, LEASES } from "@creel/shared/kinds/failover";
import { policyOf } from "@creel/shared/policy";
import { isActive, isFenced, operationsIn } from "../../../state/locations/mod.ts";
import { isFinished, isReady, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { allInstances, recordedInstances } from "../../volume-inventory/instances.ts";
import { type FailoverGroup, hasNodeOrDiskFailed, isLeaseOf } from "./policy.ts";

/** A write that fails if the lease has changed meanwhile. */
export function updateLease(lease: Lease, change: Partial<Lease>): ObjectWrite {
  return LEASES.put({ ...lease, ...change }, lease.meta?.version);
}

/** The last restore that the lease's failover has begun. */
export function lastFailoverRestore(view: StoreView, { operationId }: Lease): Operation | undefined {
  return view.of(OPERATIONS).get(operationId);
}

/**
 * Reconciles leases and their failover records. The writes must be committed in one Raft entry: a node that saw a lease removed
 * before its successor exists would clear the deadlines of its containers in between.
 */
export function leaseWrites(view: StoreView, groups: FailoverGroup[], newId: () => string): ObjectWrite[] {
  const writes: ObjectWrite[] = [];
  const remainingLeases: Lease[] = [];
  for (const lease of view.list(LEASES)) {
    const failover = lease.recorded ? undefined : failoverOf(view, lease);
    if (failover) writes.push(FAILOVERS.put(failover), updateLease(lease, { recorded: true, problem: "" }));
    if (failover || isStillNeeded(view, lease, groups)) remainingLeases.push(lease);
    else writes.push(LEASES.remove(lease.id, lease.meta.version));
  }
  for (const { nodeId, volumes } of groups) {
    const isTaken = remainingLeases.some(
      (lease) => lease.nodeId === nodeId && lease.volumes.some((name) => volumes.includes(name)),
    );
    if (!isTaken && isReady(view.node(nodeId)))
      writes.push(LEASES.put(Lease.fromPartial({ id: newId(), nodeId, volumes, state: "pending" }), ABSENT));
  }
  const failovers = view.list(FAILOVERS);
  return [...writes, ...failovers.flatMap((failover) => trackRetainedData(view, failover) ?? [])];
}

function isStillNeeded(view: StoreView, lease: Lease, groups: FailoverGroup[]): boolean {
  const node = view.node(lease.nodeId);
  if (lease.state !== "revoked") return node !== undefined && groups.some((group) => isLeaseOf(lease, group));
  const restore = lastFailoverRestore(view, lease);
  if (restore && isActive(restore)) return true;
  const mayStillUseOldData = (task: TaskRecord): boolean =>
    !isFinished(task) && task.state >= TaskState.TASK_STATE_STARTING && isFenced(view, task);
  if (!node) return false;
  return (
    !isReady(node) || hasNodeOrDiskFailed(view, lease) || view.recordsOnNode(node.id).some(mayStillUseOldData)
  );
}

/** The failover record, once the lease's restore has switched over, whether or not the tasks then start. */
function failoverOf(view: StoreView, lease: Lease): Failover | undefined {
  const restore = lastFailoverRestore(view, lease);
  if (!restore || restore.phase <= Phase.PHASE_SWITCHING) return undefined;
  // `toCreatedAt` is 0 until the volume is installed on the new node
  if (restore.volumes.some(({ toCreatedAt }) => toCreatedAt === 0)) return undefined;
  const instances = allInstances(view).filter(({ name }) => lease.volumes.includes(name));
  const services = instances
    .filter(({ nodeId }) => nodeId === restore.toNodeId)
    .flatMap((each) => each.services);
  const service = services.find(({ spec }) => policyOf(spec).failover?.maxLossMs) ?? services[0];
  return (
    service && {
      id: restore.id,
      meta: undefined,
      serviceId: service.id,
      serviceName: service.spec.name,
      fromNodeId: lease.nodeId,
      toNodeId: restore.toNodeId,
      stoppedAt: lease.stoppedAt,
      volumes: restore.volumes.map(({ name, points }) => ({
        name,
        reached: points?.reached ?? 0,
        kept: name, // the name of the old data on the old node
      })),
    }
  );
}

/**
 * Tracks the old data, which is renamed when the volume returns to its original node. If the operator adopts the old data
 * instead, the failover is undone and its record removed.
 */
function trackRetainedData(view: StoreView, failover: Failover): ObjectWrite | undefined {
  const arrivals = operationsIn(view)
    .filter(({ id, toNodeId }) => Number(id) > Number(failover.id) && toNodeId === failover.fromNodeId)
    .flatMap(({ volumes }) => volumes);
  const isAdopted = ({ name }: { name: string }): boolean =>
    !arrivals.some((each) => each.name === name) &&
    recordedInstances(view, name).some(({ nodeId }) => nodeId === failover.fromNodeId);
  if (failover.volumes.every(isAdopted)) return FAILOVERS.remove(failover.id);
  const volumes = failover.volumes.map((volume) => {
    const kept = arrivals.find((each) => each.name === volume.kept && each.kept !== "")?.kept;
    return kept ? { ...volume, kept } : volume;
  });
  return volumes.every((volume, i) => volume === failover.volumes[i])
    ? undefined
    : FAILOVERS.put({ ...failover, volumes }, failover.meta?.version);
}
