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

/** When backups are made, and how long they are kept. The body of `POST /creel/backups/settings` has those that change. */
export interface BackupSettings {
  /** As in a crontab, or "off". */
  Schedule: string;
  VerifySchedule: string;
  TimeZone: string;
  Keep: Retention;
  /** The longest that a task is paused for a backup. */
  MaxPauseMs: number;
}

/** The body of `POST /creel/backups/init`. */
export interface InitBackupsRequest extends Partial<Omit<BackupSettings, "Keep">> {
  /** As restic names it. */
  Repository: string;
  Password: string;
  /** The credentials of the storage, as restic reads them from its environment. */
  Env?: Record<string, string>;
  /** For SFTP: a private key, and lines of known_hosts. */
  SSHKey?: string;
  SSHKnownHosts?: string;
  Keep?: Partial<Retention>;
}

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

/** The body of `POST /creel/backups/run` and `/creel/backups/verify`. */
export interface RunBackupsRequest {
  /** Absent or empty: all that are included, and the cluster's state. */
  Volumes?: string[];
}

/** The body of `POST /creel/backups/restore`. */
export interface RestoreVolumeRequest {
  Volume: string;
  /** Default: the last one. */
  Snapshot?: string;
  /** The volume that gets the data; default: the same. */
  To?: string;
  Node?: string;
  /** The host name of the node whose data is meant, if several have data under this name. */
  From?: string;
}
