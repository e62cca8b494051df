import type { OperationsStarted } from "./cluster-volumes.ts";

/** `ready` and `not ready` are for a healthy node; the others for one that is down or has a failed disk. */
export type FailoverState = "ready" | "not ready" | "waiting" | "restoring" | "blocked";

/** Volumes of one node with automatic failover. */
export interface FailoverStatus {
  Service: string;
  Volumes: string[];
  Node: string;
  MaxLossSeconds: number;
  State: FailoverState;
  Message: string;
}

/** `down` lasts until someone acts. `restarts` and `fails over` are outages that end by themselves. */
export type Outcome = "stays up" | "restarts" | "fails over" | "down";

/** How a node failure affects a service. */
export interface ServiceImpact {
  Name: string;
  Outcome: Outcome;
  Reason: string;
  /** The setting that would improve the outcome. */
  Fix?: string;
}

/** How a node failure affects a route. */
export interface SiteImpact extends ServiceImpact {
  /** Present if DNS follows the healthy nodes. */
  DnsTtlSeconds?: number;
}

/** How a node failure affects a volume or directory. */
export interface DataImpact {
  Name: string;
  Source: "wal" | "standby" | "backup" | "none";
  /** Writes in this many seconds before the failure may be lost. Absent: all data is lost. */
  LossSeconds?: number;
  /** The larger loss of a failover if the node is only cut off, and accepts writes until its lease ends. */
  PartitionLossSeconds?: number;
  Fix?: string;
}

/** What would happen if a node died now. */
export interface NodeFailure {
  NodeID: string;
  Node: string;
  /** Whether a majority of the managers is left. */
  KeepsQuorum: boolean;
  /** Whether the other nodes have capacity for the rescheduled tasks. */
  HasCapacity: boolean;
  Sites: SiteImpact[];
  /** The affected services. */
  Services: ServiceImpact[];
  Data: DataImpact[];
}

/** The REST routes of failovers. */
export interface FailoverApi {
  /** Lists the volumes with automatic failover, and whether each is ready for it. */
  "GET /creel/failover": { response: FailoverStatus[] };
  /** Clears the problems that report the past failovers of a service, or of all. */
  "POST /creel/failover/acknowledge": { query: { service?: string }; response: { Services: string[] } };
  /** Stops a service, makes a last copy, and starts it on its standby node. `name` is the service or one of its volumes. */
  "POST /creel/failover/promote": {
    query: { name: string; acceptLoss?: boolean };
    response: OperationsStarted;
  };
  /** Shows what would happen if a node died, for one node or for each. */
  "GET /creel/plan/failures": { query: { node?: string }; response: NodeFailure[] };
}
