// Checks whether a group could fail over if its node died now, and how much data it would lose.

import type { Millis } from "@creel/shared";
import type { Node, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { BACKUP_RECORDS, LOG_STREAMS } from "@creel/shared/kinds/backups";
import { hostnameOf } from "@creel/shared/node-name";
import { meetsMaxLoss } from "@creel/shared/policy";
import { restartConditionOf } from "@creel/shared/stack";
import { fitsSpec } from "../../../orchestration/scheduler/mod.ts";
import { standbyOf } from "../../../state/locations/mod.ts";
import {
  acceptsTasks,
  hasFailedDisk,
  isDown,
  isJob,
  isReady,
  type StoreView,
} from "../../../state/store/mod.ts";
import { allInstances } from "../../volume-inventory/instances.ts";
import { continuousOf } from "../../volume-inventory/labels.ts";
import { formatVolumeName, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { streamStatusOf } from "../backups/continuous/status.ts";
import { currentCopy, standbyGroupOf } from "../standby/groups.ts";
import { type FailoverGroup, hasEnoughManagers, leaseOf } from "./policy.ts";

/** docs/data/point-in-time-recovery.md */
const WAL_LOSS_MS = { otherNode: 1_000, ownNode: 60_000 };
/** The typical duration of a standby refresh. A slower refresh shows in the copy's age. */
const REFRESH_MS = 30_000;
const CHECK_WAL = "check its WAL stream: creel backup status";

/** A copy that outlives a volume's node. */
export interface RecoverySource {
  kind: "wal" | "standby" | "backup";
  /** The maximum period of recent writes that the copy may lack. */
  lossMs: number;
}

/** Why there would be no failover, and what to do about it. */
export interface Blocker {
  cause: string;
  fix: string;
}

/** The recovery source with the least data loss. */
export function bestSource(
  view: StoreView,
  instance: VolumeInstance,
  now: Millis,
): RecoverySource | undefined {
  const { series, included, nodeId } = instance;
  const sources: RecoverySource[] = [];
  const stream = view.of(LOG_STREAMS).get(series);
  if (stream && streamStatusOf(view, series).Stream && !stream.trouble) {
    const lossMs = stream.synchronous ? 0 : WAL_LOSS_MS.otherNode;
    sources.push({ kind: "wal", lossMs: stream.receiverId === nodeId ? WAL_LOSS_MS.ownNode : lossMs });
  }
  const copy = standbyOf(view, instance);
  const intervalMs = standbyGroupOf(view, instance)?.intervalMs ?? 0;
  if (copy && isReady(view.node(copy.nodeId)))
    sources.push({
      kind: "standby",
      lossMs: REFRESH_MS + (now - copy.time > intervalMs + REFRESH_MS / 2 ? now - copy.time : intervalMs),
    });
  const last = included && view.of(BACKUP_RECORDS).get(series)?.last;
  if (last) sources.push({ kind: "backup", lossMs: Math.max(now - last.time, 0) });
  // Rank a fresh backup lower: unlike the other sources, it will not stay fresh.
  const rank = ({ kind, lossMs }: RecoverySource): number =>
    kind === "backup" ? Math.max(lossMs, 2 * intervalMs + WAL_LOSS_MS.ownNode) : lossMs;
  return sources.sort((a, b) => rank(a) - rank(b))[0];
}

/** Why a service with this spec could not run on another node, if at all. */
export function specBlocker(view: StoreView, spec: ServiceSpec): Blocker | undefined {
  if (view.nodes().filter((node) => fitsSpec(spec.task, node)).length < 2)
    return { cause: `no second node meets the placement constraints of ${spec.name}`, fix: "loosen them" };
  if (!isJob({ spec }) && restartConditionOf(spec) === "none")
    return { cause: `${spec.name} is never restarted`, fix: "give it restart: unless-stopped" };
  return undefined;
}

/** Why the managers could not handle the next node failure, if at all. */
export function clusterBlocker(view: StoreView): Blocker | undefined {
  if (!hasEnoughManagers(view))
    return {
      cause: "the cluster has fewer than three managers",
      fix: "add managers: creel node promote, or creel node add --role manager",
    };
  const managers = view.nodes().filter(({ manager }) => manager).length;
  if (2 * (managers - lostManagers(view).length - 1) > managers) return undefined;
  return { cause: "the managers would lose their quorum with the next failure", fix: quorumAdvice(view) };
}

/** How to make the quorum survive the next failure. */
export function quorumAdvice(view: StoreView): string {
  const lost = lostManagers(view);
  return lost.length > 0
    ? `repair or replace ${lost.map(hostnameOf).join(", ")}`
    : "run three managers: creel node promote, or creel node add --role manager";
}

function lostManagers(view: StoreView): Node[] {
  return view.nodes().filter((node) => node.manager && (isDown(node) || hasFailedDisk(node)));
}

/** A blocker that applies regardless of the age of the copies. */
export function setupBlocker(
  view: StoreView,
  { instances, service, nodeId }: FailoverGroup,
): Blocker | undefined {
  // a one-off task beside the service, such as a migration, need not run again
  const services = instances
    .flatMap((each) => each.services)
    .filter((each) => each === service || restartConditionOf(each.spec) !== "none");
  const blocker = clusterBlocker(view) ?? services.map(({ spec }) => specBlocker(view, spec)).find(Boolean);
  if (blocker) return blocker;
  const foreign = allInstances(view).find(
    (each) => each.nodeId === nodeId && each.services.includes(service) && !instances.includes(each),
  );
  if (foreign)
    return {
      cause: `it also needs ${formatVolumeName(foreign.name)}, which stays on its node`,
      fix: "add the label creel.standby to the service that writes there",
    };
  const spare = view.node(standbyOf(view, instances[0])?.nodeId ?? "");
  if (!spare || !isReady(spare) || acceptsTasks(spare)) return undefined;
  return {
    cause: `its standby copy is on ${hostnameOf(spare)}, which takes no tasks`,
    fix: "activate that node, or drain it and wait for a new copy",
  };
}

/** Whether a failover at this moment would stay within the allowed loss, even if that is not assured for later. */
export function hasRecentCopies(
  view: StoreView,
  { instances, maxLossMs }: FailoverGroup,
  now: Millis,
): boolean {
  return instances.every(
    (each) => (bestSource(view, each, now)?.lossMs ?? Infinity) <= maxLossMs + REFRESH_MS,
  );
}

/** Undefined if the group would fail over. */
export function blockerOf(view: StoreView, group: FailoverGroup, now: Millis): Blocker | undefined {
  const blocker = setupBlocker(view, group) ?? copyBlocker(view, group, now);
  const lease = leaseOf(view, group);
  if (blocker || lease?.state === "held") return blocker;
  return { cause: "its tasks have no lease yet", fix: lease?.problem || "wait a few seconds" };
}

function copyBlocker(
  view: StoreView,
  { instances, service, maxLossMs }: FailoverGroup,
  now: Millis,
): Blocker | undefined {
  const standby = standbyGroupOf(view, instances[0]);
  for (const instance of instances) {
    if (instance.state === "missing")
      return {
        cause: `${formatVolumeName(instance.name)} is missing`,
        fix: "mount its disk, or run creel backup restore --lost",
      };
    const source = bestSource(view, instance, now);
    if (source?.kind !== "wal" && continuousOf(instance.services, instance.name)?.synchronous)
      return {
        cause: `the WAL of ${formatVolumeName(instance.name)} cannot be restored`,
        fix: CHECK_WAL,
      };
    if (source && source.kind !== "backup" && source.lossMs <= maxLossMs) continue;
    const cause = `${formatVolumeName(instance.name)} has no ${source ? "copy that is refreshed often enough" : "copy on another node"}`;
    if (standby && !meetsMaxLoss(standby.intervalMs, maxLossMs))
      return { cause, fix: "shorten creel.standby, or raise creel.failover" };
    const fix = missingCopyAdvice(view, instance) ?? `add the label creel.standby to ${service.spec.name}`;
    return { cause, fix };
  }
  return undefined;
}

/** What to do while the instance lacks the copy that its labels request. Undefined if they request none. */
export function missingCopyAdvice(view: StoreView, instance: VolumeInstance): string | undefined {
  const standby = standbyGroupOf(view, instance);
  if (standby) return currentCopy(view, standby)?.error || "wait for its standby copy";
  return continuousOf(instance.services, instance.name) && CHECK_WAL;
}
