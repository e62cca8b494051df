// Detects failed, missing and overdue backups.
import type { Millis } from "@creel/shared";
import type { BackupPlace } from "@creel/shared/api/backups";
import type { Failure } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { wasRestoredSince } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { configIn, PRUNE_RECORD, STATE_SERIES } from "../../volume-inventory/backup-settings.ts";
import { backedUpInstances } from "../../volume-inventory/instances.ts";
import { isRehearsal } from "../../volume-inventory/recovery.ts";
import { formatToMinute } from "../../volume-inventory/times.ts";
import { formatVolumeName, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { shrinkWarning } from "./nearly-empty.ts";
import { overdueAt } from "./schedule.ts";

export interface BackupProblem {
  /** Undefined if it concerns the cluster. */
  instance: VolumeInstance | undefined;
  at: Millis;
  text: string;
}

const subjectOf = (instance: VolumeInstance | undefined): string =>
  instance ? formatVolumeName(instance.name) : "the cluster's state";

/** A restore outdates the reason of a failure, whose advice may be to restore. The backup is still missing. */
function currentFailure(
  view: StoreView,
  instance: VolumeInstance | undefined,
  failure: Failure | undefined,
): Failure | undefined {
  if (!instance || !failure || !wasRestoredSince(view, instance.name, failure.at)) return failure;
  return {
    ...failure,
    message: `that was before its restore; to try again now, run creel backup run ${instance.name}`,
  };
}

/** The scheduled backups, verifications and prunes whose last attempt failed. */
export function backupFailures(view: StoreView): BackupProblem[] {
  const records = view.of(BACKUP_RECORDS);
  if (!records.list().some(({ failure, verifyFailure }) => failure || verifyFailure)) return [];
  const problem = (instance: VolumeInstance | undefined, failure: Failure | undefined, text: string) =>
    failure ? [{ instance, at: failure.at, text: `${text}: ${failure.message}` }] : [];
  return [
    ...[...backedUpInstances(view), undefined].flatMap((instance) => {
      const record = records.get(instance?.series ?? STATE_SERIES);
      const subject = subjectOf(instance);
      return [
        ...problem(
          instance,
          currentFailure(view, instance, record?.failure),
          `the last backup of ${subject} failed`,
        ),
        ...problem(instance, record?.verifyFailure, `the backup of ${subject} failed its restore test`),
      ];
    }),
    ...problem(undefined, records.get(PRUNE_RECORD)?.failure, "old backups could not be removed"),
  ];
}

/** Data that a recovery would lack although nothing failed: uncovered mounts, overdue backups, emptied volumes, lost images. */
export function backupGaps(view: StoreView, places: BackupPlace[], now: Millis): BackupProblem[] {
  const config = configIn(view);
  if (!config || isRehearsal(view)) return [];
  const records = view.of(BACKUP_RECORDS);
  const state = records.get(STATE_SERIES);
  const ofPlaces = places
    .filter(({ Gap }) => Gap)
    .map(({ Name, Services, NotBackedUp }) => ({
      instance: undefined,
      at: Math.max(config.meta?.createdAt ?? 0, view.serviceByName(Services[0] ?? "")?.meta?.updatedAt ?? 0),
      text: `${Name} of ${Services.join(", ")} is not backed up: ${NotBackedUp}`,
    }));
  const ofSeries = [...backedUpInstances(view), undefined].flatMap((instance) => {
    const { last, failure, shrink } = records.get(instance?.series ?? STATE_SERIES) ?? {};
    const [subject, late] = [subjectOf(instance), failure ? undefined : overdueAt(view, config, instance)];
    const found: BackupProblem[] = [];
    if (late !== undefined && late <= now) {
      const age = last ? `the last one is from ${formatToMinute(last.time)}` : "it has none";
      found.push({ instance, at: late, text: `the backup of ${subject} is overdue: ${age}` });
    }
    const warning = instance && shrinkWarning(view, instance);
    if (shrink && warning) found.push({ instance, at: shrink.at, text: warning });
    return found;
  });
  const used = new Set(view.services().map(({ spec }) => spec?.task?.container?.image));
  const ofImages = (state?.lostImages ?? [])
    .filter((image) => used.has(image))
    .map((image) => ({
      instance: undefined,
      at: state?.last?.time ?? 0,
      text: `image ${image} is not in the last backup, because no reachable node has it: build or pull it again`,
    }));
  return [...ofPlaces, ...ofSeries, ...ofImages];
}

/** Reports another live cluster that uses this cluster's id. */
export function duplicateClusterProblems(view: StoreView): BackupProblem[] {
  const twin = view.of(BACKUP_RECORDS).get(PRUNE_RECORD)?.twin;
  if (!twin) return [];
  const text = `the repository has ${twin.message}: one of the two was restored from the other's backup, and should be shut down; for a recovery drill, use creel cluster restore --rehearse`;
  return [{ instance: undefined, at: twin.at, text }];
}
