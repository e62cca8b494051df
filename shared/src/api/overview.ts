import type { ClusterStatus, Subject } from "./status.ts";
import type { MissingNode, NodeUsage, Usage } from "./usage.ts";

/** A node, for lists. */
export interface NodeSummary {
  ID: string;
  /** Its host name. */
  Name: string;
  Role: "leader" | "manager" | "worker";
  State: "ready" | "down" | "unknown";
  Availability: "active" | "pause" | "drain";
  Addr: string;
  /** The Creel version. */
  Version: string;
  CPUs: number;
  MemoryBytes: number;
  Labels: Record<string, string>;
  /** Running tasks. */
  Tasks: number;
}

/** The state of a service in a word. Only a job is `scheduled`, `completed` or `failed`. `unknown`: its nodes have not reported yet. */
export type ServiceState =
  | "running"
  | "starting"
  | "updating"
  | "degraded"
  | "down"
  | "unknown"
  | "stopped"
  | "asleep"
  | "scheduled"
  | "completed"
  | "failed";

/** A service, for lists. */
export interface ServiceSummary {
  ID: string;
  Name: string;
  /** Empty if the service belongs to no stack. */
  Stack: string;
  Mode: "replicated" | "global" | "replicated-job" | "global-job";
  /** Without its digest. */
  Image: string;
  State: ServiceState;
  /** The desired number of replicas or, for a job, completions. */
  Desired: number;
  /** The number of running replicas or, for a job, completed tasks. */
  Running: number;
  /** `8080:80/tcp` */
  Ports: string[];
  /** The URLs of its sites, the main one first. */
  Addresses: string[];
  /** The limit per task, in bytes. Absent if there is none. */
  MemoryLimit?: number;
  Labels: Record<string, string>;
  /** Whether it has a previous spec. */
  CanRollBack: boolean;
  /** RFC 3339 */
  UpdatedAt: string;
}

/** A stack that has services, for lists. */
export interface StackSummary {
  Name: string;
  /** The state of its worst service. While any replica runs, it is `degraded` at worst. */
  State: ServiceState | "deploying";
  /** The replicas of its services, without jobs. */
  Desired: number;
  Running: number;
}

/** A task that has not ended, or the last one of its slot. */
export interface TaskSummary {
  ID: string;
  /** SERVICE.SLOT, or SERVICE.NODE. */
  Name: string;
  ServiceID: string;
  /** Empty while it has no node. */
  NodeID: string;
  /** Docker's task state, or `unhealthy`, `stopping`, or `unknown` while its node is not ready. */
  State: string;
  /** RFC 3339 */
  Since: string;
  /** The number of consecutive restarts of the task's slot. */
  Restarts: number;
  Error?: string;
}

/** An entry in the cluster's activity feed. */
export interface Activity {
  /** RFC 3339 */
  At: string;
  Subject: Subject;
  Text: string;
  /** Whether it is a failure. */
  Failure: boolean;
}

/** Changes to a table: new values by id, and null for removed entries. */
export type TableChanges<T> = Record<string, T | null>;

/** One line of `GET /creel/watch`: the changes since the previous line. The first line is a full snapshot, except for usage. */
export interface OverviewChanges {
  /** The manager's time, RFC 3339. A line comes about every four seconds, or more often. */
  Now: string;
  /** Increases with each change of the cluster's state, also of objects that are not in these lines. */
  Index: number;
  /** In the first line. */
  Caller?: { Name: string; Role: "viewer" | "deployer" | "admin"; Stacks: string[] };
  Status?: ClusterStatus;
  Nodes?: TableChanges<NodeSummary>;
  /** By name. */
  Stacks?: TableChanges<StackSummary>;
  Services?: TableChanges<ServiceSummary>;
  Tasks?: TableChanges<TaskSummary>;
  NodeUsage?: TableChanges<NodeUsage>;
  TaskUsage?: TableChanges<Usage>;
  /** The nodes whose usage is unknown. */
  Missing?: MissingNode[];
  /** New entries, the oldest first. */
  Activity?: Activity[];
}

export interface OverviewApi {
  /** Streams the state and resource usage of nodes, services and tasks. Continues while the cluster has no leader: see `Status.Unconfirmed`. */
  "GET /creel/watch": { lines: OverviewChanges };
}
