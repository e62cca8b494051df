import type { PlannedAction } from "../api/plan.ts";
import type { Millis } from "../time/clock.ts";

/** One task in a plan. */
export interface PlannedTask {
  action: PlannedAction;
  /** The slot's number; 0 for global services. */
  slot: number;
  /** The existing task; empty if there is none. */
  taskId: string;
  /** The node after the change; empty if there is none. */
  nodeId: string;
  /** The current node; empty if there is none. */
  fromNodeId: string;
  /** Why no node can run the task. */
  reason: string;
}

/** The effect of a change on one service. */
export interface PlannedService {
  id: string;
  name: string;
  change: "create" | "update" | "remove" | "none";
  tasks: PlannedTask[];
}

/** Tasks of one service that no other node could run if a node were lost. */
export interface Unplaced {
  serviceId: string;
  serviceName: string;
  tasks: number;
  reason: string;
}

/** The predicted effect of a change to the cluster. */
export interface Plan {
  /** The Raft log index of the state from which the plan was computed. */
  index: number;
  at: Millis;
  services: PlannedService[];
  /** The HTTP routes that change. */
  routes: { id: string; change: "create" | "update" | "remove"; serviceName: string }[];
  /** The host names of the nodes in the plan, by id. */
  nodeNames: Record<string, string>;
  /** True if the change makes no additional task unschedulable. */
  fits: boolean;
  /** Whether all tasks would still fit after the loss of any single node. */
  withoutANode: {
    fits: boolean;
    /** How many of the `nodes` that run tasks were checked; fewer than all if the time ran out. */
    checked: number;
    nodes: number;
    losses: { nodeId: string; unplaced: Unplaced[] }[];
  };
  /** False if the plan reached its limit before the cluster converged. */
  complete: boolean;
  warnings: string[];
  /** By the name of a service, changed or not: the limits that the nodes of its tasks would not enforce. */
  unenforcedLimits: Map<string, string[]>;
}
