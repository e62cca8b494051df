// When backups are due: by the cluster's schedule, by a label, after a change of the state, or because the last attempt has failed.

import { createHash } from "node:crypto";
import { backoff, type Millis, maxOf, minOf } from "@creel/shared";
import { nextTime } from "@creel/shared/cron";
import type { BackupConfig } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { involvesVolume, operationsIn } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { OFF, STATE_SERIES } from "../../volume-inventory/backup-settings.ts";
import { backedUpInstances } from "../../volume-inventory/instances.ts";
import { ownScheduleOf } from "../../volume-inventory/labels.ts";
import { recoveredAt } from "../../volume-inventory/recovery.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { accessFacts } from "./access.ts";

/** The first and the longest wait after a failure. */
const RETRY_MS = { first: 5 * 60_000, longest: 4 * 3_600_000 };
/** Grace period, since a backup may be queued behind others or run long. */
const OVERDUE_MS = 3 * 3_600_000;
/** Changes in quick succession share a backup of the state. */
const STATE_EVERY_MS = 60_000;

/**
 * Changes when a recovery needs a new backup of the state: a deployment has ended, other data is to be restored, or access has
 * changed.
 */
export function stateDigest(view: StoreView): string {
  const deployments = view.list(DEPLOYMENTS).filter((each) => hasEnded(each) && !isPreview(view, each.stack));
  const facts = [
    ...deployments.map(({ id, content }) => `${id} ${content}`),
    ...backedUpInstances(view).map(({ series, nodeId }) => `${series} ${nodeId}`),
    ...accessFacts(view),
  ];
  return createHash("sha256").update(facts.sort().join("\n")).digest("hex");
}

/**
 * The next backup time outside the cluster's schedule: a retry, a label's schedule or a state change. No instance means the
 * cluster state.
 */
export function nextExtraBackupTime(
  view: StoreView,
  config: BackupConfig,
  instance: VolumeInstance | undefined,
): Millis | undefined {
  const own = instance && ownScheduleOf(instance.services, instance.name);
  const { failure, covers } = view.of(BACKUP_RECORDS).get(instance?.series ?? STATE_SERIES) ?? {};
  const isRetried = failure !== undefined && (own ?? config.schedule) !== OFF;
  const isOutdated = !instance && !failure && config.schedule !== OFF && covers !== stateDigest(view);
  if (own === undefined && !isRetried && !isOutdated) return undefined;
  // A cancelled backup also counts as an attempt.
  const last = operationsIn(view).findLast(
    (each) =>
      each.kind === "backup" &&
      (instance
        ? involvesVolume(each, instance.name) && each.fromNodeId === instance.nodeId
        : each.volumes.length === 0),
  );
  const triedAt = Math.max(last?.phaseSince ?? 0, failure?.at ?? 0);
  const times: Millis[] = [];
  if (isOutdated) times.push(Math.max(triedAt, config.meta?.createdAt ?? 0) + STATE_EVERY_MS);
  if (isRetried) times.push(triedAt + backoff(RETRY_MS.first, RETRY_MS.longest, Math.max(1, failure.count)));
  const after = Math.max(triedAt, coveredUntil(view, config, instance));
  const next = own && nextTime({ pattern: own, timeZone: config.timeZone }, after);
  if (next) times.push(next);
  return times.length > 0 ? minOf(times) : undefined;
}

/** When the backup of an instance, or of the cluster state, becomes overdue. Undefined without a schedule. */
export function overdueAt(
  view: StoreView,
  config: BackupConfig,
  instance: VolumeInstance | undefined,
): Millis | undefined {
  const pattern = (instance && ownScheduleOf(instance.services, instance.name)) ?? config.schedule;
  if (pattern === OFF) return undefined;
  const after = Math.max(coveredUntil(view, config, instance), recoveredAt(view) ?? 0);
  const due = nextTime({ pattern, timeZone: config.timeZone }, after);
  return due && due + OVERDUE_MS;
}

/** The time of the last backup, or else the earliest time at which one was possible. */
function coveredUntil(view: StoreView, config: BackupConfig, instance: VolumeInstance | undefined): Millis {
  const last = view.of(BACKUP_RECORDS).get(instance?.series ?? STATE_SERIES)?.last;
  const changes = [config, ...(instance?.services ?? [])].map(({ meta }) => meta?.createdAt ?? 0);
  // A directory has no creation time, so use its service's last update.
  const created =
    instance && (instance.copy ? instance.createdAt * 1000 : instance.services[0]?.meta?.updatedAt);
  return last?.time ?? maxOf(changes, created ?? 0);
}
