import { LogStream } from "../gen/creel/cluster/v1/continuous.ts";
import { Rewind } from "../gen/creel/cluster/v1/lineage.ts";
import { BackupConfig, BackupRecord, Operation, Recovery } from "../gen/creel/cluster/v1/volumes.ts";
import { defineKind } from "./kind.ts";

/** Running and recently finished backups, restores and moves. */
export const OPERATIONS = defineKind("volume-operation", Operation);

/** The repository and the settings of backups, under the id {@link BACKUP_CONFIG_ID}. */
export const BACKUP_CONFIGS = defineKind("backup-config", BackupConfig);

/** The id of the only {@link BACKUP_CONFIGS} object. */
export const BACKUP_CONFIG_ID = "default";

/** The last results of backups. */
export const BACKUP_RECORDS = defineKind("backup-record", BackupRecord);

/** WAL streams, keyed by their volume's backup series. */
export const LOG_STREAMS = defineKind("log-stream", LogStream);

/** Records that the cluster was restored from a backup, under the id {@link BACKUP_CONFIG_ID}. */
export const RECOVERIES = defineKind("recovery", Recovery);

/** The volumes and directories that have returned to older data. */
export const REWINDS = defineKind("rewind", Rewind);
