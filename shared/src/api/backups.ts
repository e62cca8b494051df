import { maybe, type Static, StringMap, Type } from "./schema.ts";

/** How a backup was made of one moment. `idle`: no container wrote to the volume. */
export type BackupMethod = "snapshot" | "dump" | "pause" | "idle" | "state";

/** How the backups of a volume, or of the cluster's state, have gone. Times are RFC 3339. */
export interface BackupResult {
  /** Of the last one that succeeded. */
  At?: string;
  Method?: BackupMethod;
  /** Why the last attempt failed; empty if it did not. */
  Error: string;
  /** When one was last restored on trial, with success. */
  VerifiedAt?: string;
  /** Why the last trial failed; empty if it did not. */
  VerifyError: string;
}

/** How many backups of each volume are kept: the newest, and one for each of so many days, weeks and months. */
export interface Retention {
  Last: number;
  Daily: number;
  Weekly: number;
  Monthly: number;
}

/** When backups are made, and how long they are kept. */
export interface BackupSettings {
  /** As in a crontab, or "off". */
  Schedule: string;
  VerifySchedule: string;
  TimeZone: string;
  Keep: Retention;
  /** The longest that a task is paused for a backup. */
  MaxPauseMs: number;
}

const Count = maybe(Type.Integer({ minimum: 0, maximum: 100_000 }));

/** The settings that change. */
export const SettingsChangeSchema = Type.Object({
  Schedule: maybe(Type.String()),
  VerifySchedule: maybe(Type.String()),
  TimeZone: maybe(Type.String()),
  Keep: maybe(
    Type.Object({
      Last: maybe(Type.Integer({ minimum: 1, maximum: 100_000 })),
      Daily: Count,
      Weekly: Count,
      Monthly: Count,
    }),
  ),
  MaxPauseMs: maybe(Type.Integer({ minimum: 1_000, maximum: 24 * 3_600_000 })),
});
export type SettingsChange = Static<typeof SettingsChangeSchema>;

/** A repository, with its credentials and settings. */
export const InitBackupsSchema = Type.Object({
  /** As restic names it. */
  Repository: Type.String(),
  Password: Type.String(),
  /** The credentials of the storage, as restic reads them from its environment. */
  Env: maybe(StringMap),
  /** For SFTP: a private key, and lines of known_hosts. */
  SSHKey: maybe(Type.String()),
  SSHKnownHosts: maybe(Type.String()),
  ...SettingsChangeSchema.fields,
});
export type InitBackupsRequest = Static<typeof InitBackupsSchema>;

/** The answer of `GET /creel/backups`. It has no credentials, and asks neither nodes nor the repository. */
export interface BackupStatus {
  /** Empty while backups are not set up. */
  Repository: string;
  Settings?: BackupSettings;
  NextRun?: string;
  NextVerify?: string;
  /** Of the cluster's own state; those of volumes are in `GET /creel/volumes`. */
  State: BackupResult;
  /** A sentence for each backup, verification or removal of old backups whose last attempt failed. */
  Problems: string[];
}

/** A backup in the repository: an item of `GET /creel/backups/snapshots`, oldest first. */
export interface BackupSnapshot {
  ID: string;
  Time: string;
  /** Empty for the cluster's own state. */
  Volume: string;
  Node: string;
  Method: BackupMethod;
  ClusterID: string;
}

/** No volumes: all that are included, and the cluster's state. */
export const RunBackupsSchema = Type.Object({ Volumes: maybe(Type.Array(Type.String())) });

/** What to restore, and where. */
export const RestoreVolumeSchema = Type.Object({
  Volume: Type.String(),
  /** Default: the last one. */
  Snapshot: maybe(Type.String()),
  /** The volume that gets the data; default: the same. */
  To: maybe(Type.String()),
  Node: maybe(Type.String()),
  /** The host name of the node whose data is meant, if several have had data under this name. */
  From: maybe(Type.String()),
});
export type RestoreVolumeRequest = Static<typeof RestoreVolumeSchema>;
