// What the dashboard's page and `creel dashboard` send each other, besides the answers of the REST API.
import type { PlanResponse } from "./plan.ts";

/** The REST routes of the REST API that the page may read, below /api. */
export const READ_CALLS = [
  "GET /creel/why",
  "GET /creel/stats/history",
  "GET /creel/deployments",
  "GET /creel/projects",
  "GET /services",
  "GET /creel/routes",
  "GET /creel/jobs",
  "GET /creel/plan/failures",
  "GET /creel/volumes",
  "GET /creel/backups",
  "GET /creel/operations",
] as const;

/** Of a log's earlier lines, so many are shown at first. */
export const LOG_TAIL = 200;

/** One line of a task's log, without control characters. */
export interface LogLine {
  /** RFC 3339 */
  Time: string;
  /** The task's name; empty for a remark of Creel's. */
  Source: string;
  Text: string;
  Stderr: boolean;
}

/** The lines of a short time. */
export interface LogBatch {
  /** The number of lines before these that were left out, as there were too many. */
  Skipped: number;
  Lines: LogLine[];
}

/** A change that the dashboard offers. */
export interface Action {
  Kind:
    | "scale"
    | "restart"
    | "rollback"
    | "rollback-stack"
    | "cancel"
    | "kill-jobs"
    | "run"
    | "drain"
    | "activate"
    | "backup"
    | "restore";
  /** Of the service or node; a stack's or a volume's name. */
  ID: string;
  /** The host name of the node whose volume is meant, if several have one of that name. */
  From?: string;
  /** The number of the deployment that a stack goes back to, or that is cancelled. */
  To?: number;
  Replicas?: number;
  /** The version of the object that was planned with, or a stack's last deployment; a change since then refuses the action. */
  Version?: number;
}

export interface PlannedChange {
  Plan?: PlanResponse;
  /** What happens, for an action without a plan. */
  Text?: string;
  Version: number;
}
