import { posix } from "node:path";
import { isWithin } from "../data/data-files.ts";
import { hostPathOf } from "../data/volume-mounts.ts";
import { invalid } from "../errors/error.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { labelError, labelErrors, readLabel } from "../labels/table.ts";
import { type DataPolicy, mountText } from "./data.ts";
import type { Settings } from "./settings.ts";
import type { PolicySpec } from "./spec.ts";

/** Where the images of the databases with continuous backups keep their data. */
const DATABASES = { postgres: { variable: "PGDATA", directory: "/var/lib/postgresql/data" } };

const MAX_CHECKED_PATHS = 100;

/** The settings that both a volume and a service can have. */
export interface VolumeBackup {
  /** Undefined: the default for the kind of mount. */
  isEnabled: boolean | undefined;
  /** A cron expression. Undefined: the cluster's. */
  schedule: string | undefined;
}

/** How a service's data is backed up. */
export interface BackupPolicy extends VolumeBackup {
  /** Mount paths in the container. */
  excluded: string[];
  /** The mounts that backups can cover, and that no label excludes. */
  mounts: Mount[];
  verify: "start" | "files";
  /** A label asks for dumps, which need a volume. */
  wantsDump: boolean;
  dump: { dumpCommand: string; restoreCommand: string; mount: Mount } | undefined;
  continuous: { database: string; synchronous: boolean; mount: Mount } | undefined;
}

/** The backup settings in a mounted volume's labels. */
export function volumeBackupOf({ volumeLabels }: Partial<Mount>): VolumeBackup {
  return {
    isEnabled: readLabel(volumeLabels, "creel.backup"),
    schedule: readLabel(volumeLabels, "creel.backup.schedule"),
  };
}

/** The label that excludes a service's mount from backups, if any. */
export function backupExclusion(
  backup: BackupPolicy,
  mount: Pick<Mount, "target"> & Partial<Mount>,
): string | undefined {
  if (backup.isEnabled === false || volumeBackupOf(mount).isEnabled === false) return "creel.backup=false";
  return backup.excluded.includes(posix.resolve("/", mount.target)) ? "creel.backup.exclude" : undefined;
}

/** Valid labels take effect even if another is invalid, so that a typo accepted by an earlier release does not stop backups. */
export function resolveBackup(settings: Settings, spec: PolicySpec, data: DataPolicy): BackupPolicy {
  const backup: BackupPolicy = {
    isEnabled: settings.get("creel.backup"),
    schedule: settings.get("creel.backup.schedule"),
    excluded: settings.get("creel.backup.exclude") ?? [],
    mounts: [],
    verify: settings.get("creel.backup.verify") ?? "start",
    wantsDump: settings.has("creel.backup.dump"),
    dump: dumpOf(settings, data),
    continuous: continuousOf(settings, spec, data),
  };
  const mounts = spec.task?.container?.mounts ?? [];
  const isSupported = (mount: Mount): boolean =>
    hostPathOf(mount)
      ? !data.isCache || Boolean(backup.isEnabled ?? volumeBackupOf(mount).isEnabled)
      : data.volumes.includes(mount);
  backup.mounts = mounts.filter((mount) => isSupported(mount) && !backupExclusion(backup, mount));
  settings.resolve("backup", () => {
    for (const mount of mounts) checkVolumeLabels(settings, mount, data);
    if (settings.has("creel.backup.continuous") || settings.has("creel.backup.synchronous"))
      checkContinuous(settings, spec, backup);
    else checkDump(settings, backup);
  });
  if (backup.mounts.length === 0)
    for (const label of ["creel.backup", "creel.backup.schedule", "creel.backup.verify"] as const)
      settings.unused(
        label,
        backup.isEnabled === false ? "has creel.backup=false" : "has no data to back up",
      );
  for (const method of ["dump", "continuous"] as const) {
    const mount = backup[method]?.mount;
    if (mount && !backup.mounts.includes(mount))
      settings.unused(`creel.backup.${method}`, `excludes ${mountText(mount)} from backups`);
  }
  const targets = mounts.map(({ target }) => posix.resolve("/", target));
  const partial = backup.excluded
    .slice(0, MAX_CHECKED_PATHS)
    .find((path) => !targets.includes(path) && targets.some((target) => isWithin(target, path)));
  if (partial)
    settings.ignored(`creel.backup.exclude has no effect on ${partial}: it excludes only whole mounts`);
  return backup;
}

function dumpOf(settings: Settings, { volumes }: DataPolicy): BackupPolicy["dump"] {
  const dumpCommand = settings.get("creel.backup.dump");
  const restoreCommand = settings.get("creel.backup.restore");
  const path = settings.get("creel.backup.path");
  const [mount, another] = volumes.filter(({ target, readOnly }) =>
    path === undefined ? !readOnly : target === path,
  );
  return dumpCommand && restoreCommand && mount && !another
    ? { dumpCommand, restoreCommand, mount }
    : undefined;
}

function continuousOf(settings: Settings, spec: PolicySpec, data: DataPolicy): BackupPolicy["continuous"] {
  const database = settings.get("creel.backup.continuous");
  if (!database) return undefined;
  const path = settings.get("creel.backup.path");
  const mounts = data.written.filter((mount) => data.volumes.includes(mount) || hostPathOf(mount));
  const mount =
    path === undefined ? databaseMount(database, mounts, spec) : mounts.find(({ target }) => target === path);
  return mount && { database, synchronous: settings.get("creel.backup.synchronous") ?? false, mount };
}

/** The mount with the database's data directory, or else the only one. */
function databaseMount(
  database: keyof typeof DATABASES,
  mounts: Mount[],
  { task }: PolicySpec,
): Mount | undefined {
  const { variable, directory } = DATABASES[database];
  const at = (path: string): Mount | undefined =>
    mounts
      .filter(({ target }) => isWithin(posix.resolve("/", target), posix.resolve("/", path)))
      .sort((a, b) => b.target.length - a.target.length)[0];
  const given = task?.container?.env?.findLast((each) => each.startsWith(`${variable}=`));
  if (given) return at(given.slice(variable.length + 1));
  return at(directory) ?? (mounts.length === 1 ? mounts[0] : undefined);
}

function checkVolumeLabels(settings: Settings, mount: Mount, data: DataPolicy): void {
  const { volumeLabels } = mount;
  for (const name of ["creel.backup", "creel.backup.schedule"]) {
    const error = name in volumeLabels && labelError(name, volumeLabels, "volume");
    if (error && data.volumes.includes(mount)) throw invalid(error);
  }
  if (settings.isFull) return;
  for (const error of labelErrors(volumeLabels, "volume")) settings.ignored(`${mountText(mount)}: ${error}`);
}

function checkDump(settings: Settings, { dump }: BackupPolicy): void {
  const labels = ["creel.backup.dump", "creel.backup.restore", "creel.backup.path"] as const;
  if (dump || !labels.some((label) => settings.has(label))) return;
  throw invalid(
    settings.get("creel.backup.dump") && settings.get("creel.backup.restore")
      ? "creel.backup.dump needs one named volume; if there are several, set the label creel.backup.path to its mount path"
      : "a dump needs both labels: creel.backup.dump, a command that prints it, and creel.backup.restore, one that fills an empty volume from it",
  );
}

function checkContinuous(settings: Settings, { mode }: PolicySpec, { continuous }: BackupPolicy): void {
  const label = "creel.backup.continuous";
  if (!settings.has(label)) throw invalid(`creel.backup.synchronous needs the label ${label}`);
  if (settings.has("creel.backup.dump") || settings.has("creel.backup.restore"))
    throw invalid(
      `${label} makes base backups, which take the place of a dump: remove creel.backup.dump and creel.backup.restore`,
    );
  if (mode?.$case === "global" || (mode?.$case === "replicated" && mode.value.replicas > 1))
    throw invalid(`${label} is for a service with one replica`);
  if (!continuous)
    throw invalid(
      `${label} needs the database in a named volume or a bind mount; if there are several, set the label creel.backup.path to its mount path`,
    );
}
