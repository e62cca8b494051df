import { maybe, Nanos, type Static, Type } from "./schema.ts";
import { StackTargetSchema } from "./stack-records.ts";
import type { Loss } from "./stacks.ts";

const Flag = maybe(Type.Boolean());
const Names = maybe(Type.Array(Type.String({ maxLength: 255 })));

/** A long-running operation of the leader: a stack removal, drain, retirement or Docker migration. Times are RFC 3339. */
export interface Procedure {
  /** Such as `drain-3`. */
  ID: string;
  Kind: "removal" | "drain" | "retirement" | "from-docker" | "to-docker";
  /** The name of the stack or node. */
  Subject: string;
  /** The other stacks of a migration. */
  Connected?: string[] | undefined;
  State: "running" | "succeeded" | "failed";
  /** The current step, or the one that has failed. */
  Step: string;
  /** The reason for the current wait, or the cause of the failure. */
  Message: string;
  /** An append-only progress log. */
  Notes: { Text: string; Warning: boolean }[];
  /** The procedure is waiting for nodes that are down. */
  Stalled: boolean;
  CreatedAt: string;
  EndedAt?: string;
}

/** The body of POST /creel/stacks/{name}/remove. */
export const RemoveStackSchema = Type.Object({
  /** Also removes the volumes that the stack declares or mounts, on all nodes. */
  Volumes: Flag,
  /** With `Volumes`: also kept copies, and those that it created earlier and no longer declares. */
  AllVolumes: Flag,
  /** The volumes that the compose file declares as the stack's own. They are removed unless another stack owns or uses them. Default: those of the last deployment. */
  DeclaredVolumes: Names,
  /** Volumes that are always retained, such as external ones. */
  KeptVolumes: Names,
  Target: maybe(StackTargetSchema),
  /** The project's git repository. It is a loss if the stack has only been deployed from others. */
  Repository: maybe(Type.String({ maxLength: 4_096 })),
  /** The names of the losses that the removal may cause. */
  AcceptLosses: maybe(Type.Array(Type.String({ maxLength: 4_096 }))),
});
/** The options of a stack removal. */
export type RemoveStackBody = Static<typeof RemoveStackSchema>;

/** The volumes that a removal would delete, and a warning for each that stays unexpectedly. */
export interface RemovalPlan {
  Volumes: { Name: string; NodeID: string; Node: string }[];
  /** The volumes that only `AllVolumes` would remove. */
  Orphans: string[];
  /** Absent if there are none. The removal is rejected unless all are accepted. */
  Losses?: Loss[];
  Warnings: string[];
}

/** The body of POST /creel/nodes/{id}/drain. */
export const DrainSchema = Type.Object({
  /** Moves the volumes of services to other nodes first. */
  MoveVolumes: Flag,
  /** Waits until the node has no tasks. */
  Wait: Flag,
  /** Implies `MoveVolumes` and `Wait`, and then removes the node from the cluster. */
  Retire: Flag,
  /** With `Retire`: the worker that becomes a manager. */
  Successor: maybe(Type.String()),
  /** With `Retire`: proceeds even if the node has kept copies that do not expire. */
  LeaveKeptCopies: Flag,
  /** How long a load balancer takes to notice, if one checks the node; absent: 30 s. */
  BalancerWait: Nanos,
  /** The longest wait for the node's address to leave published DNS records and caches; absent: the TTL plus 2 minutes. */
  DnsWait: Nanos,
  /** How long the tasks may take to move; absent: 5 minutes. */
  Timeout: Nanos,
});
/** How to drain a node. */
export type DrainBody = Static<typeof DrainSchema>;

/** The REST routes of procedures. */
export interface ProcedureApi {
  /** Starts to remove a stack. */
  "POST /creel/stacks/:name/remove": { body: RemoveStackBody; response: Procedure };
  /** Shows which volumes the removal of a stack would delete. */
  "POST /creel/stacks/:name/remove/plan": { body: RemoveStackBody; response: RemovalPlan };
  /** Starts to drain or retire a node, or returns the procedure that already does the same. */
  "POST /creel/nodes/:id/drain": { body: DrainBody; response: Procedure };
  /** Lists running and recently finished procedures, newest first. */
  "GET /creel/procedures": { response: Procedure[] };
  /** Returns a procedure. */
  "GET /creel/procedures/:id": { response: Procedure };
  /** Cancels a procedure. Completed steps are not rolled back. */
  "POST /creel/procedures/:id/cancel": { status: 204 };
}

/** How long a drain waits for a load balancer by default: three health checks at the typical interval. */
export const BALANCER_WAIT_MS = 30_000;
