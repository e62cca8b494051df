// A service's data, and its standby copies and failover.

import { classifyMount } from "../data/mount-kinds.ts";
import { hostPathOf, isNamedVolume } from "../data/volume-mounts.ts";
import { STACK_LABEL } from "../docker/stack.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import type { Settings } from "./settings.ts";
import type { PolicySpec } from "./spec.ts";

/**
 * These templates yield a different volume for each node or task, so a slot is not tied to the volume. Only a line's first `{{`
 * is tried, so that matching takes linear time.
 */
const PER_NODE_OR_TASK = /^(?:(?!\{\{).)*\{\{.*\.(Node|Task\.(ID|Name))\b/m;
/** Time for one standby refresh, and for detecting the missed heartbeats. */
const FAILOVER_SLACK_MS = 40_000;

/** Where a service keeps data. */
export interface DataPolicy {
  /**
   * The owner of the data: the service's stack, or else the service itself. Undefined means the admins, who may configure any
   * data.
   */
  owner: string | undefined;
  /** The data is disposable, so tasks may run on any node. */
  isCache: boolean;
  /** The local volumes that pin tasks to their node. */
  volumes: Mount[];
  /** The volumes and host paths that tasks may change, of any kind. */
  written: Mount[];
  /** Docker's containers may write to its directories too. */
  isSharedWithDocker: boolean;
}

/** How a service's data is protected against the loss of its node. */
export interface RecoveryPolicy {
  standby: { intervalMs: number } | undefined;
  failover: { maxLossMs: number } | undefined;
}

/** Whether the name differs between a service's tasks: `data-{{.Task.Slot}}`. */
export function isTemplate(name: string): boolean {
  return name.includes("{{");
}

/** The named volumes on the nodes' own disks, without those that a driver's options place elsewhere, for example on NFS. */
export function localVolumes(mounts: Mount[]): Mount[] {
  return mounts.filter(
    (mount) => classifyMount(mount).storage === "volume" && !PER_NODE_OR_TASK.test(mount.source),
  );
}

/** "volume data", or a host path. */
export const mountText = (mount: Mount): string =>
  isNamedVolume(mount) ? `volume ${mount.source}` : mount.source;

/** Classifies the service's mounts. */
export function resolveData(settings: Settings, spec: PolicySpec): DataPolicy {
  const mounts = spec.task?.container?.mounts ?? [];
  const isCache = settings.get("creel.volumes") === "anywhere";
  return {
    owner: ownerOf(spec),
    isCache,
    volumes: isCache ? [] : localVolumes(mounts),
    written: mounts.filter((mount) => classifyMount(mount).isWritten),
    isSharedWithDocker: settings.get("creel.docker.shared") ?? false,
  };
}

function ownerOf({ name = "", labels }: PolicySpec): string | undefined {
  if (STACK_LABEL in labels) return `stack ${labels[STACK_LABEL]}`;
  // a deployer may omit the stack's label, but not the prefix `STACK_`
  return name.includes("_") ? `service ${name}` : undefined;
}

/** Whether a standby copy refreshed at this interval always stays within the accepted data loss. */
export const meetsMaxLoss = (intervalMs: number, maxLossMs: number): boolean =>
  intervalMs + FAILOVER_SLACK_MS <= maxLossMs;

/** Reads `creel.standby` and `creel.failover`. */
export function resolveRecovery(settings: Settings, spec: PolicySpec, data: DataPolicy): RecoveryPolicy {
  const ownsDirectories = settings.get("creel.backup") || (!data.isCache && STACK_LABEL in spec.labels);
  const hasDirectory = ownsDirectories && data.written.some(hostPathOf);
  const read = (section: "standby" | "failover"): number | undefined => {
    const label = `creel.${section}` as const;
    const ms = settings.get(label);
    if (typeof ms !== "number") return undefined;
    if (spec.mode?.$case.startsWith("global"))
      settings.conflict(section, `${label} is not for a global service, whose volumes belong to their nodes`);
    if (data.volumes.length === 0 && !hasDirectory) settings.unused(label, "has no local volume");
    return ms;
  };
  const intervalMs = read("standby");
  const maxLossMs = read("failover");
  if (maxLossMs && spec.task?.members)
    settings.conflict(
      "failover",
      "creel.failover is not for a service with creel.members, which fails over by itself",
    );
  if (maxLossMs && !meetsMaxLoss(intervalMs ?? 0, maxLossMs))
    settings.conflict(
      "failover",
      "creel.failover must be at least 40s more than creel.standby, or the copy would often be too old",
    );
  return {
    standby: intervalMs ? { intervalMs } : undefined,
    failover: maxLossMs ? { maxLossMs } : undefined,
  };
}
