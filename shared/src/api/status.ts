import type { StackCanary } from "./canaries.ts";
import type { RISK_KINDS } from "./risk-kinds.ts";

/** The machine-readable type of a problem. */
export type ProblemKind =
  | "no-leader"
  | "quorum-at-risk"
  | "loop-failed"
  | "leader-cut-off"
  | "node-down"
  | "node-unreachable"
  | "node-slow"
  | "node-too-old"
  | "wrong-clock"
  | "disk-full"
  | "disk-failed"
  | "address-lost"
  | "node-cloned"
  | "node-reconnecting"
  | "unencrypted-traffic"
  | "bus-failing"
  | "replicas-missing"
  | "crash-loop"
  | "not-listening"
  | "out-of-memory"
  | "limit-not-enforced"
  | "image-damaged"
  | "member-waits"
  | "member-address"
  | "at-maximum"
  | "load-unknown"
  | "update-failed"
  | "deployment-failed"
  | "job-failed"
  | "backup-failed"
  | "backup-missing"
  | "backup-stream"
  | "commits-waiting"
  | "standby-stale"
  | "older-data"
  | "later-volume"
  | "failed-over"
  | "failover-blocked"
  | "second-writer"
  | "cluster-twin"
  | "expiring"
  | "route-failed"
  | "dns-failed"
  | "site-failing"
  | "replica-ejected"
  | "sites-hidden"
  | "certificate-failed";

/** `pending`: work in progress, such as a first start; it becomes a problem if it takes too long. */
export type Severity = "critical" | "warning" | "pending";

/** The object that a problem or an event is about. */
export interface Subject {
  Kind: "cluster" | "node" | "service" | "stack" | "route" | "backups";
  /** For a route, the id of its service. */
  ID: string;
  Name: string;
}

/** Something that is wrong in the cluster, with its causes. */
export interface Problem {
  /** The same for as long as the problem lasts. */
  ID: string;
  Kind: ProblemKind;
  Severity: Severity;
  Subject: Subject;
  /** One line. */
  Summary: string;
  /** The causes that `creel why` reports, newest first. */
  Causes: string[];
  /** RFC 3339 */
  Since: string;
  /** The ID of the problem that caused this one. */
  CausedBy?: string;
}

/** The ID of the problem whose causes name users, which only admins may see. */
export const EXPIRING_USERS_ID = "expiring/users";

/** The machine-readable type of a risk. */
export type RiskKind = (typeof RISK_KINDS)[number];

/** Nothing is wrong yet, but a single failure could cause downtime or data loss. */
export interface Risk {
  Kind: RiskKind;
  Subject: Subject;
  /** One line. */
  Summary: string;
  /** The recommended action, with its command. */
  Advice: string;
}

/** How many objects of a kind are healthy. */
export interface Tally {
  Well: number;
  Total: number;
  /** How many are in an unknown state: no leader has confirmed it, or their node has not reported yet. Absent if none is. */
  Unknown?: number;
}

/** Says how old the state of a manager is that cannot get it confirmed by a leader. */
export interface Unconfirmed {
  /** When the state was last known to be current, RFC 3339. */
  AsOf: string;
  /** The host name of the manager that answers. */
  Manager: string;
  /** The host names of the other managers that respond to it, and of those that do not. Both are empty until it has asked. */
  Responding: string[];
  Silent: string[];
}

/** The cluster's health, according to one manager. */
export interface ClusterStatus {
  /** True if there are no problems, or only pending ones, and no state is unknown. */
  Healthy: boolean;
  /** Absent if a leader has just confirmed the state. */
  Unconfirmed?: Unconfirmed;
  /** The cluster's name, as `creel cluster create` gave it. */
  Name: string;
  /** The leader's host name; empty while there is none. */
  Leader: string;
  Nodes: Tally;
  Managers: Tally;
  /** Without jobs. */
  Services: Tally;
  Tasks: Tally;
  /** The most severe first. */
  Problems: Problem[];
  /** Risks do not affect `Healthy`. */
  Risks: Risk[];
  /** Absent if there are none. They do not affect `Healthy`. */
  Canaries?: StackCanary[];
}

export interface StatusApi {
  /** Returns the cluster's health and problems. Also works while the cluster has no leader. */
  "GET /creel/status": { response: ClusterStatus };
  /** Returns the host names of the managers that cannot confirm that they have all acknowledged changes, such as a revocation. */
  "GET /creel/managers/unreachable": { response: string[] };
}
