// Messages between the dashboard page and `creel dashboard`, other than REST API responses.

import type { RestorePlan } from "./backups.ts";
import type { OverviewChanges } from "./overview.ts";
import type { PlanResponse } from "./plan.ts";
import type { StackPlan } from "./stacks.ts";
import type { Unconfirmed } from "./status.ts";

/** The REST routes that the page may read, under /api. The shared address serves them too, so they must show no secret. */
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
  "GET /creel/backups/snapshots",
  "GET /creel/operations",
  "GET /creel/procedures",
] as const;

/** The number of past log lines that are shown initially. */
export const LOG_TAIL = 200;

/** One line of a task's log, without control characters. */
export interface LogLine {
  /** RFC 3339 */
  Time: string;
  /** The task's name; empty for a message from Creel itself. */
  Source: string;
  Text: string;
  Stderr: boolean;
}

/** The log lines of one short interval. */
export interface LogBatch {
  /** The number of lines dropped before this batch because there were too many. */
  Skipped: number;
  Lines: LogLine[];
}

/** The log that a page follows. */
export interface FollowedLog {
  /** A service or task id. */
  id: string;
  /** The name of the service. */
  service: string;
  /** Only lines that contain this text (case-insensitive). */
  search: string;
  /** Whether `search` is a regular expression. */
  isPattern?: boolean;
  /** Only lines between these times. */
  since?: string;
  until?: string;
}

/** New lines of the followed log. */
export interface LogUpdate extends LogBatch {
  /** The lines begin with the log's tail, and replace all earlier ones. */
  IsFirst?: boolean;
  /** Why the log has stopped. */
  End?: string;
}

/**
 * One line of a tab's only stream, `GET /api/watch`. The cluster's changes are its heartbeat. A manager that cannot know of
 * revocations sends `Withheld` in their place.
 */
export type StreamLine = OverviewChanges | { Withheld: Unconfirmed } | { Log: LogUpdate };

/** A change that the dashboard offers. */
export interface Action {
  Kind:
    | "scale"
    | "restart"
    | "rollback"
    | "rollback-stack"
    | "promote"
    | "change-share"
    | "rollback-canary"
    | "cancel"
    | "kill-jobs"
    | "run"
    | "drain"
    | "cancel-drain"
    | "activate"
    | "backup"
    | "restore";
  /** The id of a service, node or drain, or the name of a stack or volume. */
  ID: string;
  /** The host name of the volume's node, if several nodes have a volume of that name. */
  From?: string;
  /** The id of the backup to restore; absent: the newest data. */
  Snapshot?: string;
  /** The number of the deployment to roll back to, to cancel, or of a canary. */
  To?: number;
  /** A canary's new share of the visitors. */
  Percent?: number;
  /** What a stack's rollback does with the values that have changed since. */
  Values?: "keep" | "restore";
  /** The names of the losses that a stack's rollback may cause. */
  AcceptLosses?: string[];
  Replicas?: number;
  /** Of its plan. The action is rejected if the plan is outdated, as it is once the action has been applied. */
  Version?: number;
}

export interface PlannedChange {
  Plan?: PlanResponse & Pick<StackPlan, "Rollback" | "Losses">;
  Restore?: RestorePlan;
  /** A description of the effect. */
  Text?: string;
  /** What a service's rollback changes. */
  Differences?: string[];
  Version: number;
}

/** The response to an action, which names the work that it has started. */
export interface AppliedChange {
  Warnings: string[];
  /** The id of a drain. */
  Procedure?: string;
  /** The ids of backups or restores. */
  Operations?: string[];
  /** The number of the deployment that it has started or changed. */
  Deployment?: number;
}
