import { maybe, type Static, StringMap, Type } from "./schema.ts";

/** Whether a volume's data can be used. `unknown`: its node has not connected to the managers yet. */
export type ClusterVolumeState =
  | "present"
  | "unknown"
  | "node down"
  | "node removed"
  | "missing"
  | "replaced";

/**
 * How a backup was made consistent. `idle`: no container wrote to the volume. `base`: a database's base backup, part of a
 * continuous backup.
 */
export type BackupMethod = "snapshot" | "dump" | "pause" | "idle" | "state" | "base";

/** The backup status of a volume or of the cluster state. Times are RFC 3339. */
export interface BackupResult {
  /** The time of the last successful backup. */
  At?: string;
  Method?: BackupMethod;
  /** The size of the backed-up files in bytes, if known. */
  Size?: number;
  /** Why the last attempt failed; empty if it did not. */
  Error: string;
  /** When a backup last passed a restore test. */
  VerifiedAt?: string;
  /** Why the last restore test failed; empty if it passed. */
  VerifyError: string;
  /** The WAL stream of a continuous backup, while it has a receiver and a base backup. */
  Stream?: {
    /** The host name of the node that receives the WAL. */
    Receiver: string;
    /** Whether commits wait for the receiver. */
    Synchronous: boolean;
    /** The repository contains all commits up to this time. */
    StoredUntil?: string;
  };
  /** Replaces `Stream` while a restore would miss commits: a base backup is missing, or no node receives the WAL. */
  StreamWaitsFor?: "base" | "log";
}

/** How many of the latest, daily, weekly and monthly backups are retained for each volume. */
export interface Retention {
  Last: number;
  Daily: number;
  Weekly: number;
  Monthly: number;
}

/** When backups are made, and how long they are kept. */
export interface BackupSettings {
  /** A cron expression, or "off". */
  Schedule: string;
  VerifySchedule: string;
  TimeZone: string;
  Keep: Retention;
  /** Disables pruning: nothing is removed from the repository. */
  KeepAll?: boolean;
  /** The longest that a task is paused for a backup. */
  MaxPauseMs: number;
}

const Count = maybe(Type.Integer({ minimum: 0, maximum: 100_000 }));

/** A partial update of the backup settings. */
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
  KeepAll: maybe(Type.Boolean()),
  MaxPauseMs: maybe(Type.Integer({ minimum: 1_000, maximum: 24 * 3_600_000 })),
});
export type SettingsChange = Static<typeof SettingsChangeSchema>;

/** A repository, with its credentials and settings. */
export const InitBackupsSchema = Type.Object({
  /** The repository location, in restic's syntax. */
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

/** A storage location that tasks write to, other than the container's writable layer. */
export interface BackupPlace {
  /** A volume's name, the path of a folder or file on a node, or else the path in the container. */
  Name: string;
  /** `copy` is a copy of a file that was uploaded with the stack. */
  Kind: "volume" | "folder" | "anonymous" | "memory" | "copy";
  /** The host name; empty if it is not known. */
  Node: string;
  State?: ClusterVolumeState;
  /** The data is present, but its services cannot write because a disk has failed. */
  DiskFailed?: boolean;
  Services: string[];
  /** The mount path, if there is only one mount. */
  Target?: string;
  PerNode: boolean;
  Backup?: BackupResult;
  /** Why scheduled backups exclude it; empty if they include it. */
  NotBackedUp: string;
  /** True if the location is neither backed up nor deliberately excluded. */
  Gap: boolean;
}

/** The response of `GET /creel/backups`. It contains no credentials, and is built without contacting the repository. */
export interface BackupStatus {
  /** Empty while backups are not set up. */
  Repository: string;
  Settings?: BackupSettings;
  NextRun?: string;
  NextVerify?: string;
  /** The backup status of the cluster state. For volumes, see `GET /creel/volumes`. */
  State: BackupResult;
  /** The cluster was restored as a recovery drill, and only reads the repository. */
  Rehearsal?: boolean;
  /** The rehearsal's tasks have no outgoing traffic. */
  BlocksOutgoing?: boolean;
  /** When the cluster was last restored from a backup. */
  RecoveredAt?: string;
  /** With `survey`: the host names of the nodes that count as ready, but did not respond. */
  SilentNodes?: string[];
  Places: BackupPlace[];
  /** One sentence for each failed latest attempt and for each gap. */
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
  /** Made by this cluster, or by the cluster that it was restored from, before the restore. */
  Own?: boolean;
  /** The cluster was recovered from a state that is older than this volume, and has not restored the volume. */
  AfterState?: boolean;
  /** The recovery window of a base backup, for point-in-time recovery. Several backups may share one. */
  Span?: { From: string; Until: string };
  /** The size of the backed-up files in bytes, if known. */
  Size?: number;
}

/** Without `Volumes`, selects all included volumes and the cluster state. */
export const RunBackupsSchema = Type.Object({
  /** Names of volumes, and paths of folders. */
  Volumes: maybe(Type.Array(Type.String())),
  /** For backups: accepts the volumes' current state even if they are nearly empty or lost. */
  Accept: maybe(Type.Boolean()),
});

/** The new password for the repository and the cluster state. */
export const BackupPasswordSchema = Type.Object({ Password: Type.String() });

/**
 * Names the volume or directory whose last restore is undone, or the volume in which a specific restore saved the replaced
 * data.
 */
export const UndoRestoreSchema = Type.Object({ Volume: Type.String() });

/** What to restore, and where. */
export const RestoreVolumeSchema = Type.Object({
  Volume: Type.String(),
  /** Default: the latest backup, plus all of its WAL for a continuous backup. */
  Snapshot: maybe(Type.String()),
  /** The destination volume; default: `Volume`. */
  To: maybe(Type.String()),
  Node: maybe(Type.String()),
  /** The host name of the source node, if several nodes have had data under this name. */
  From: maybe(Type.String()),
  /** Restores only this volume, not the rest of its consistency group. */
  Only: maybe(Type.Boolean()),
  /** Restores the available data, even if newer data is known to exist. */
  AcceptLoss: maybe(Type.Boolean()),
  /** The restore fails if the volume's node comes back with the data before it is replaced. */
  OnlyIfLost: maybe(Type.Boolean()),
  /** The `Version` of its plan. The restore fails if it would use other data or another node, or if it has been started before. */
  IfVersion: maybe(Type.Integer({ minimum: 0 })),
});
export type RestoreVolumeRequest = Static<typeof RestoreVolumeSchema>;

/** What a restore would do. Times are RFC 3339. */
export interface RestorePlan {
  /** The host name of the node that gets the data. */
  Node: string;
  /** The requested volume, and those that are restored with it. */
  Volumes: {
    Name: string;
    /** The id of the backup; absent for a standby copy. */
    Snapshot?: string;
    Time: string;
    /** If WAL is replayed: how far it reaches so far. The restore also replays what is added until then. */
    ReplaysUntil?: string;
  }[];
  /** How to get the former data back. Absent if no node of the cluster has it. */
  Undo?: string | undefined;
  Warnings: string[];
  Version: number;
}

/** A point-in-time recovery from a continuous backup. */
export const RestoreToTimeSchema = Type.Object({
  ...RestoreVolumeSchema.fields,
  /** RFC 3339, or "2027-03-02 14:05" in the time zone of the backups' settings. */
  Time: Type.String(),
});
