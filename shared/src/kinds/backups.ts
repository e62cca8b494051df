import { LogStream } from "../gen/creel/cluster/v1/continuous.ts";
import { BackupConfig, BackupRecord, Operation, Recovery } from "../gen/creel/cluster/v1/volumes.ts";
import { defineKind } from "./kind.ts";

/** Backups, restores and moves: those under way, and the last ones that have ended. */
export const OPERATIONS = defineKind("volume-operation", Operation);

/** The repository and the settings of backups, under the id {@link BACKUP_CONFIG_ID}. */
export const BACKUP_CONFIGS = defineKind("backup-config", BackupConfig);

/** The id of the only {@link BACKUP_CONFIGS} object. */
export const BACKUP_CONFIG_ID = "default";

/** The last results of backups. */
export const BACKUP_RECORDS = defineKind("backup-record", BackupRecord);

/** The streams of databases' logs, by the series of their volumes. */
export const LOG_STREAMS = defineKind("log-stream", LogStream);

/** That the cluster was restored from a backup, under the id {@link BACKUP_CONFIG_ID}. */
export const RECOVERIES = defineKind("recovery", Recovery);
