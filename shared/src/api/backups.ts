import { maybe, type Static, StringMap, Type } from "./schema.ts";

/** Whether a volume's data can be used. `unknown`: its node has not connected to the managers yet. */
export type ClusterVolumeState =
  | "present"
  | "unknown"
  | "node down"
  | "node removed"
  | "missing"
  | "replaced";

/** How a backup was made of one moment. `idle`: no container wrote to the volume. `base`: by the program of a database that has a continuous backup. */
export type BackupMethod = "snapshot" | "dump" | "pause" | "idle" | "state" | "base";

/** How the backups of a volume, or of the cluster's state, have gone. Times are RFC 3339. */
export interface BackupResult {
  /** Of the last one that succeeded. */
  At?: string;
  Method?: BackupMethod;
  /** The bytes of its files, if they are known. */
  Size?: number;
  /** Why the last attempt failed; empty if it did not. */
  Error: string;
  /** When a backup last passed a restore test. */
  VerifiedAt?: string;
  /** Why the last restore test failed; empty if it passed. */
  VerifyError: string;
  /** The WAL stream of a continuous backup, while it has a receiver and a base backup. */
  Stream?: {
    /** That node's host name. */
    Receiver: string;
    /** Commits wait for it. */
    Synchronous: boolean;
    /** The repository has what was committed until then. */
    StoredUntil?: string;
  };
  /** Replaces `Stream` while a restore would miss commits: a base backup is missing, or no node receives the WAL. */
  StreamWaitsFor?: "base" | "log";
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
  /** The retention is off: nothing is removed from the repository. */
  KeepAll?: boolean;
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
  KeepAll: maybe(Type.Boolean()),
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

/** A place that tasks write to, apart from their containers' own files. */
export interface BackupPlace {
  /** A volume's name, the path of a folder or file on a node, or else the path in the container. */
  Name: string;
  /** `copy`: of a file that was sent with the stack. */
  Kind: "volume" | "folder" | "anonymous" | "memory" | "copy";
  /** The host name; empty if it is not known. */
  Node: string;
  State?: ClusterVolumeState;
  /** It is present, but its services cannot write because a disk has failed. */
  DiskFailed?: boolean;
  Services: string[];
  /** Where it is mounted, if it is one mount. */
  Target?: string;
  PerNode: boolean;
  Backup?: BackupResult;
  /** Why scheduled backups exclude it; empty if they include it. */
  NotBackedUp: string;
  /** It is not backed up, and was not excluded on purpose. */
  Gap: boolean;
}

/** The response of `GET /creel/backups`. It has no credentials, and does not ask the repository. */
export interface BackupStatus {
  /** Empty while backups are not set up. */
  Repository: string;
  Settings?: BackupSettings;
  NextRun?: string;
  NextVerify?: string;
  /** Of the cluster's own state; those of volumes are in `GET /creel/volumes`. */
  State: BackupResult;
  /** The cluster was restored as a recovery drill, and only reads the repository. */
  Rehearsal?: boolean;
  /** When the cluster was last restored from a backup. */
  RecoveredAt?: string;
  /** With `survey`: the host names of the nodes that count as ready, but did not respond. */
  SilentNodes?: string[];
  /** Absent in the responses of release 0.3.0. */
  Places?: BackupPlace[];
  /** A sentence for each last attempt that failed, and for each gap. */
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
  /** The bytes of its files, if they are known. */
  Size?: number;
}

/** No volumes: all that are included, and the cluster's state. */
export const RunBackupsSchema = Type.Object({
  /** Names of volumes, and paths of folders. */
  Volumes: maybe(Type.Array(Type.String())),
  /** For backups: they are right as they are, though nearly empty or lost. */
  Accept: maybe(Type.Boolean()),
});

/** The password that the repository and the cluster's state get. */
export const BackupPasswordSchema = Type.Object({ Password: Type.String() });

/** The volume or folder whose last restore is undone, or the one in which a certain restore has kept what it replaced. */
export const UndoRestoreSchema = Type.Object({ Volume: Type.String() });

/** What to restore, and where. */
export const RestoreVolumeSchema = Type.Object({
  Volume: Type.String(),
  /** Default: the last one, with all of its log if it has a continuous backup. */
  Snapshot: maybe(Type.String()),
  /** The volume that gets the data; default: the same. */
  To: maybe(Type.String()),
  Node: maybe(Type.String()),
  /** The host name of the node whose data is meant, if several have had data under this name. */
  From: maybe(Type.String()),
  /** Without the other volumes of its tasks that were backed up at the same moment. */
  Only: maybe(Type.Boolean()),
  /** Restores what can be reached, even if newer data is known to exist. */
  AcceptLoss: maybe(Type.Boolean()),
  /** The restore fails if the volume's node comes back with the data before it is replaced. */
  OnlyIfLost: maybe(Type.Boolean()),
});
export type RestoreVolumeRequest = Static<typeof RestoreVolumeSchema>;

/** The same, to a time of a continuous backup. */
export const RestoreToTimeSchema = Type.Object({
  ...RestoreVolumeSchema.fields,
  /** RFC 3339, or "2027-03-02 14:05" in the time zone of the backups' settings. */
  Time: Type.String(),
});
