import type { BackupResult } from "./backups.ts";

/** Whether a volume's data can be used. `unknown`: its node has not connected to the managers yet. */
export type ClusterVolumeState = "present" | "unknown" | "node down" | "node removed" | "missing" | "replaced";

/** A named volume of one node: an item of `GET /creel/volumes` (`?sizes=1` has the nodes measure them). */
export interface ClusterVolume {
  Name: string;
  NodeID: string;
  /** The host name. */
  Node: string;
  State: ClusterVolumeState;
  /** The managers know it as a service's data; otherwise it is only a volume that the node has. */
  Recorded: boolean;
  /** The names of the services that use it. */
  Services: string[];
  /** It belongs to services that have a task on each node, so it does not move. */
  PerNode: boolean;
  /** Bytes on disk; -1: not measured. */
  Size: number;
  /** Whether the regular backups include it. */
  Included: boolean;
  Backup: BackupResult;
  /** What is being done with it, such as "moving to node2"; empty if nothing is. */
  Activity: string;
}

/** The body of `POST /creel/volumes/{name}/move`. Nodes are given by name or id. */
export interface MoveVolumeRequest {
  /** Absent: the managers choose. */
  Node?: string;
  /** Needed if several nodes have data under this name. */
  From?: string;
}

/** Work on volumes that the managers carry through: an item of `GET /creel/operations`, newest first. Times are RFC 3339. */
export interface VolumeOperation {
  ID: string;
  Kind: "backup" | "verify" | "prune" | "restore" | "move";
  /** Empty for the cluster's own state, and for `prune`. */
  Volumes: string[];
  /** Host names: where the data is, and where it goes. */
  From: string;
  To: string;
  State: "waiting" | "running" | "succeeded" | "failed";
  /** The current step, the result, or the cause of the failure. */
  Message: string;
  CreatedAt: string;
  EndedAt?: string;
  /** How long the services stood still. */
  StoppedMs: number;
}

/** The answer of routes that start operations. */
export interface OperationsStarted {
  Operations: VolumeOperation[];
  Warnings: string[];
}
