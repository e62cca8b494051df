import type { NodeName } from "./common.ts";
import { maybe, type Static, StringMap, Type } from "./schema.ts";

const MAX_PATH = 4_096;

const RequestSchema = Type.Object({
  Method: Type.Union([Type.Literal("POST"), Type.Literal("DELETE")]),
  Path: Type.String({ maxLength: MAX_PATH }),
  Query: maybe(StringMap),
  Body: Type.Optional(Type.Unknown()),
});
/** One request to this API that a plan includes. */
export type PlannedRequest = Static<typeof RequestSchema>;

/** The body of POST /creel/plan. */
export const PlanSchema = Type.Object({ Requests: Type.Array(RequestSchema) });

/** The effect of a change on one task; `wait` if no node can run it. */
export type PlannedAction = "create" | "keep" | "replace" | "move" | "stop" | "wait";

/** The effect of a change on one service. */
export interface ServicePlan {
  ID: string;
  Name: string;
  Change: "create" | "update" | "remove" | "none";
  /** The number of tasks by action, including those omitted from `Tasks`. */
  Counts: Record<string, number>;
  Tasks: {
    Action: PlannedAction;
    Slot?: number;
    TaskID?: string;
    /** The node after the change. */
    Node?: NodeName;
    /** The current node, if different. */
    From?: NodeName;
    /** Why no node can run the task. */
    Reason?: string;
  }[];
}

/** The predicted effect of a change to the cluster. */
export interface PlanResponse {
  /** The version of the state from which the plan was computed. */
  Version: { Index: number };
  At: string;
  Services: ServicePlan[];
  /** The HTTP routes that change; absent if none does. */
  Routes?: { ID: string; Change: "create" | "update" | "remove"; ServiceName: string }[];
  /** Whether more tasks change than are listed. */
  Truncated: boolean;
  /** True if the change makes no additional task unschedulable. */
  Fits: boolean;
  /** Whether all tasks would still fit after the loss of any single node. */
  WithoutANode: {
    Fits: boolean;
    /** Fewer than `Nodes` if the time ran out. */
    Checked: number;
    Nodes: number;
    Losses: {
      Node: NodeName;
      Unplaced: { ServiceID: string; ServiceName: string; Tasks: number; Reason: string }[];
    }[];
  };
  /** False if the plan reached its limit before the cluster converged. */
  Complete: boolean;
  Warnings: string[];
}

/** The REST routes of plans. */
export interface PlanApi {
  /** Shows what requests that change services, nodes or networks would do, computed on a copy of the cluster's state. */
  "POST /creel/plan": { body: Static<typeof PlanSchema>; response: PlanResponse };
}
