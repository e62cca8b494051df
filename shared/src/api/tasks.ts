import type { FilterQuery, Labels, LogQuery, NodeName, Output, Stored } from "./common.ts";
import { maybe, type Static, Type } from "./schema.ts";
import type { GenericResource, PortConfig, TaskSpec } from "./services.ts";

/** One run of a service's container. */
export interface Task extends Stored {
  Labels: Labels;
  Spec: TaskSpec;
  ServiceID: string;
  /** Absent for global services. */
  Slot?: number;
  /** Absent until it has a node. */
  NodeID?: string;
  Status: {
    Timestamp: string;
    State: string;
    Message: string;
    Err?: string;
    /** Creel extension: whether the error is only a non-zero exit code. Absent without an error, or if its kind is unknown. */
    Exited?: boolean;
    ContainerStatus?: { ContainerID: string; PID: number; ExitCode: number };
    PortStatus: { Ports?: PortConfig[] };
  };
  DesiredState: string;
  NetworksAttachments: { Network: { ID: string; Version: Stored["Version"] }; Addresses: string[] }[];
  GenericResources?: GenericResource[];
  /** An alias of `GenericResources`, as named in Docker's specification. */
  AssignedGenericResources?: GenericResource[];
  JobIteration?: { Index: number };
}

/** The body of POST /creel/rebalance. */
export const RebalanceSchema = Type.Object({
  Max: Type.Integer({ minimum: 1 }),
  DryRun: maybe(Type.Boolean()),
});

/** A task that is moved to another node. */
export interface TaskMove {
  TaskID: string;
  ServiceID?: string;
  Name: string;
  From: NodeName;
  To: NodeName;
}

/** The REST routes of tasks. */
export interface TaskApi {
  "GET /tasks": { query: FilterQuery; response: Task[] };
  "GET /tasks/:id": { response: Task };
  /** `hideValues` redacts the values of `creel env`, for lines that become part of an error. */
  "GET /tasks/:id/logs": { query: LogQuery & { hideValues?: boolean }; media: Output };
  /** Upgrades the connection to a tunnel to the API of the task's node, for requests about the task's container. */
  "POST /creel/tasks/:id/connect": { status: 101 };
  /** Upgrades the connection to a tunnel to a node's API, for requests about the container creel-copy-NAME, which mounts the volume at /volume. */
  "POST /creel/volumes/:name/connect": { query: { node: string }; status: 101 };
  /** Starts moving at most `Max` tasks to nodes with fewer tasks. */
  "POST /creel/rebalance": { body: Static<typeof RebalanceSchema>; response: { Moves: TaskMove[] } };
  /** Lists the tasks that are yet to move. */
  "GET /creel/rebalance": { response: { Moves: TaskMove[]; StartedAt?: string } };
}
