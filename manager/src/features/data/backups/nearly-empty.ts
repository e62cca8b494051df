// A volume whose latest backup is nearly empty, compared with an earlier one, until the operator restores or accepts it.
import { conflict } from "@creel/shared";
import { humanSize } from "@creel/shared/amounts";
import type { BackupRecord, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { hasShrunk, hasSize, SHRINK } from "@creel/shared/shrink";
import { operationsIn } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { formatToMinute } from "../../volume-inventory/times.ts";
import { formatVolumeName, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";

const shortId = ({ id }: RepositorySnapshot): string => id.slice(0, 8);
const sizeText = ({ bytes, time }: RepositorySnapshot): string =>
  `${humanSize(bytes)} on ${formatToMinute(time)}`;

/**
 * Detects a backup that is nearly empty compared with the last large one. Dump and file sizes are not comparable. `together` has
 * the records of all volumes in this backup.
 */
export function detectShrink(
  record: BackupRecord | undefined,
  next: RepositorySnapshot,
  together: (BackupRecord | undefined)[],
): BackupRecord["shrink"] {
  const from = record?.shrink?.from ?? record?.last;
  if (!from || !hasSize(next) || (from.method === "dump") !== (next.method === "dump")) return record?.shrink;
  if (record?.shrink) return next.bytes < SHRINK.regrown * from.bytes ? record.shrink : undefined;
  const sizes = together.map((each) => each?.last?.bytes ?? 0);
  return hasShrunk(from.bytes, next.bytes, sizes) ? { at: next.time, from } : undefined;
}

/** The last large backup, if this snapshot or standby copy has the data from after it had shrunk. */
function largerBackup(view: StoreView, snapshot: RepositorySnapshot): RepositorySnapshot | undefined {
  const { at = 0, from } = view.of(BACKUP_RECORDS).get(snapshot.series)?.shrink ?? {};
  if (!from) return undefined;
  const isShrunk = hasSize(snapshot) ? snapshot.bytes < SHRINK.regrown * from.bytes : snapshot.time >= at;
  return isShrunk ? from : undefined;
}

/** Throws if the snapshot, which the operator has not chosen, is nearly empty. */
export function rejectIfNearlyEmpty(view: StoreView, snapshot: RepositorySnapshot): void {
  const larger = largerBackup(view, snapshot);
  if (!larger) return;
  const choices = [larger, snapshot].map((each) => `--snapshot ${shortId(each)} has ${sizeText(each)}`);
  throw conflict(
    `the latest backup of ${formatVolumeName(snapshot.volume)} is nearly empty, so choose one: ${choices.join("; ")}`,
  );
}

/** For a restore that uses a nearly empty snapshot: how to get the earlier data. */
export function restoreWarning(view: StoreView, snapshot: RepositorySnapshot): string | undefined {
  const larger = largerBackup(view, snapshot);
  if (!larger) return undefined;
  const { volume, series, hostname } = larger;
  const from = series === volume ? "" : ` --from ${hostname}`;
  return `${formatVolumeName(volume)} is restored nearly empty, but had ${sizeText(larger)}; to get that data: creel backup restore ${volume} --snapshot ${shortId(larger)}${from}`;
}

/** Undefined unless the latest backup is nearly empty, and the last restore since then has not brought the data back. */
export function shrinkWarning(view: StoreView, { name, series }: VolumeInstance): string | undefined {
  const { last, shrink } = view.of(BACKUP_RECORDS).get(series) ?? {};
  if (!shrink?.from) return undefined;
  const restored = operationsIn(view)
    .filter(({ kind, meta }) => kind === "restore" && (meta?.createdAt ?? 0) >= shrink.at)
    .flatMap(({ volumes }) => volumes)
    .findLast((each) => each.name === name && each.toCreatedAt !== 0)?.snapshot;
  if (restored && !largerBackup(view, restored)) return undefined;
  const advice = `restore it with creel backup restore ${name} --snapshot ${shortId(shrink.from)}, or confirm the new size with creel backup run --accept ${name}`;
  return `${formatVolumeName(name)} is nearly empty: it had ${sizeText(shrink.from)}, and has ${humanSize(last?.bytes ?? 0)}; ${advice}`;
}
