// The label creel.failover: which data fails over, and how much of it may be lost.

import { invalid, type NonEmpty } from "@creel/shared";
import { durationInMillis } from "@creel/shared/duration";
import { type Feature, nodesWithout, requireFeatures } from "@creel/shared/features";
import type { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { LEASES } from "@creel/shared/kinds/failover";
import type { Holding } from "../backups/holding.ts";
import { hasLocalData, intervalOf, sharingTasks } from "../standby/groups.ts";
import type { StoreView } from "../store/mod.ts";

const LABEL = "creel.failover";
const MAX_LOSS_MS = { min: 60_000, max: 7 * 24 * 3_600_000 };
/** For a refresh, and for the missed heartbeats. */
const SLACK_MS = 40_000;
const FAILOVER: Feature = { what: `the label ${LABEL}`, level: 4, everywhere: true };

/** Volumes of one node that fail over together. */
export interface Protected {
  holdings: NonEmpty<Holding>;
  nodeId: string;
  /** Sorted. */
  volumes: string[];
  /** The one whose label allows the least loss. */
  service: Service;
  maxLossMs: number;
}

const labelOf = (spec: ServiceSpec | undefined): string | undefined =>
  spec?.labels[LABEL] ?? spec?.task?.container?.labels[LABEL];

/** Undefined without a valid label. */
export function maxLossOf(spec: ServiceSpec): number | undefined {
  const text = labelOf(spec);
  const ms = (text && durationInMillis(text)) || 0;
  return ms >= MAX_LOSS_MS.min && ms <= MAX_LOSS_MS.max ? ms : undefined;
}

/** Whether a copy that is refreshed at this interval is always new enough. */
export const isOftenEnough = (intervalMs: number, maxLossMs: number): boolean =>
  intervalMs + SLACK_MS <= maxLossMs;

/** With fewer managers, the loss of one would end all leases, and nobody could fail over. */
export function hasEnoughManagers(view: StoreView): boolean {
  return view.nodes().filter(({ manager }) => manager).length >= 3;
}

/** Whether leases may exist. */
export function isFailoverOn(view: StoreView): boolean {
  return hasEnoughManagers(view) && nodesWithout(FAILOVER, view.nodes()).length === 0;
}

/** Throws for a new label that cannot work, and returns warnings. */
export function checkLabel(spec: ServiceSpec, existing: ServiceSpec | undefined, view: StoreView): string[] {
  if ([undefined, "off", labelOf(existing)].includes(labelOf(spec))) return [];
  const maxLossMs = maxLossOf(spec);
  if (maxLossMs === undefined)
    throw invalid(`${LABEL} must be off, or the data loss that you accept, from 1m to 168h, such as 5m`);
  if (spec.mode?.$case === "global" || spec.mode?.$case === "globalJob")
    throw invalid(`${LABEL} is not for a global service, whose volumes belong to their nodes`);
  if (spec.task.members)
    throw invalid(`${LABEL} is not for a service with creel.members, which fails over by itself`);
  if (!isOftenEnough(intervalOf(spec) ?? 0, maxLossMs))
    throw invalid(
      `${LABEL} must be at least 40s more than creel.standby, or the copy would often be too old`,
    );
  requireFeatures([FAILOVER], view.nodes());
  if (!hasLocalData(spec)) return [`service ${spec.name} has no local volume, so ${LABEL} has no effect`];
  return hasEnoughManagers(view)
    ? []
    : [`service ${spec.name} will not fail over until the cluster has three managers`];
}

/** Also those whose node is down. */
export function protectedIn(view: StoreView): Protected[] {
  if (!view.services().some(({ spec }) => maxLossOf(spec))) return [];
  return sharingTasks(view).flatMap(({ holdings, services }) => {
    const labelled = services.flatMap((service) => {
      const maxLossMs = maxLossOf(service.spec);
      return maxLossMs ? { service, maxLossMs } : [];
    });
    const [strictest] = labelled.sort((a, b) => a.maxLossMs - b.maxLossMs);
    return strictest
      ? {
          ...strictest,
          holdings,
          nodeId: holdings[0].nodeId,
          volumes: holdings.map(({ name }) => name).sort(),
        }
      : [];
  });
}

/** Whether the lease is for exactly these volumes. */
export function isLeaseOf(lease: Lease, { nodeId, volumes }: Protected): boolean {
  return lease.nodeId === nodeId && lease.volumes.join("\0") === volumes.join("\0");
}

/** The lease of a group, if it has one. */
export function leaseOf(view: StoreView, group: Protected): Lease | undefined {
  return view
    .of(LEASES)
    .list()
    .find((lease) => isLeaseOf(lease, group));
}
