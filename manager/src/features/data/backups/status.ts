import { type Millis, minOf } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { ProblemKind, Risk } from "@creel/shared/api/status";
import { isFolder } from "@creel/shared/volume-mounts";
import { shortList } from "../../../diagnostics/causes/placement.ts";
import type { DetectedProblem } from "../../../diagnostics/causes/problem.ts";
import type { ServiceHold } from "../../../diagnostics/status/services.ts";
import {
  isActive,
  operationsIn,
  replacementOf,
  replacementText,
  replacesData,
} from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { configIn } from "../../volume-inventory/backup-settings.ts";
import { allInstances } from "../../volume-inventory/instances.ts";
import { blockedCommitProblems, streamProblems } from "./continuous/status.ts";
import { placesOf } from "./coverage.ts";
import { type BackupProblem, backupFailures, backupGaps, duplicateClusterProblems } from "./problems.ts";

const MAX_CAUSES = 8;
/** Groups backups that fail in succession for the same reason into one alert. */
const ALERT_DELAY_MS = 10_000;

/** Reports all failed backups as one problem, since an unreachable repository fails them all. Gaps are grouped likewise. */
export function detectBackupProblems(view: StoreView, now: Millis): DetectedProblem[] {
  if (!configIn(view)) return [];
  const [failed, missing] = [backupFailures(view), backupGaps(view, placesOf(view), now)];
  const count = failed.length === 1 ? "a backup has" : `${failed.length} backups have`;
  const gaps = `the backups have ${plural(missing.length, "gap")}`;
  const lag = "a continuous backup lags or has a gap";
  const duplicate = "another cluster with this one's id makes backups";
  return [
    ...blockedCommitProblems(view),
    ...groupProblems(failed, "backups", "backup-failed", `${count} failed`),
    ...groupProblems(missing, "backups/missing", "backup-missing", gaps),
    ...groupProblems(streamProblems(view), "backups/stream", "backup-stream", lag),
    ...groupProblems(duplicateClusterProblems(view), "backups/twin", "cluster-twin", duplicate),
  ];
}

function groupProblems(
  problems: BackupProblem[],
  ID: string,
  Kind: ProblemKind,
  Summary: string,
): DetectedProblem[] {
  if (problems.length === 0) return [];
  const more = problems.length > MAX_CAUSES ? [`and ${problems.length - MAX_CAUSES} more`] : [];
  return [
    {
      ...{ ID, Kind, Summary },
      Severity: "warning",
      Subject: { Kind: "backups", ID: "", Name: "backups" },
      since: minOf(problems.map(({ at }) => at)),
      alertDelay: ALERT_DELAY_MS,
      causes: () => [...problems.slice(0, MAX_CAUSES).map(({ text }) => text), ...more],
    },
  ];
}

/** The services that may be stopped because a user moves or restores their volumes. */
export function servicesOnHold(view: StoreView): ServiceHold[] {
  if (!operationsIn(view).some((operation) => isActive(operation) && replacesData(operation))) return [];
  return allInstances(view).flatMap(({ name, services }) => {
    const operation = replacementOf(view, name);
    return operation ? services.map(({ id }): ServiceHold => [id, replacementText(view, operation)]) : [];
  });
}

/** The risk that volumes or directories have data, and backups are not set up. */
export function dataWithoutBackups(view: StoreView): Risk[] {
  if (configIn(view)?.repository) return [];
  const instances = allInstances(view).filter(({ included }) => included);
  const names = [...new Set(instances.map(({ name }) => name))];
  if (names.length === 0) return [];
  return [
    {
      Kind: "no-backups",
      Subject: { Kind: "backups", ID: "", Name: "backups" },
      Summary: `there are no backups of ${plural(names.length, names.some(isFolder) ? "mount" : "volume")}: ${shortList(names)}`,
      Advice: "set up backups: creel backup init REPOSITORY",
    },
  ];
}
