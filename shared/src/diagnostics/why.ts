import type { Millis } from "../time/clock.ts";

/** The machine-readable type of a cause. */
export type WhyCode =
  | "running"
  | "completed"
  | "made"
  | "stopped"
  | "no-place"
  | "affinity"
  | "no-address"
  | "restart-delay"
  | "turn"
  | "member-wait"
  | "member-address"
  | "preparing"
  | "starting"
  | "unhealthy"
  | "not-listening"
  | "problem"
  | "risk"
  | "failed"
  | "rejected"
  | "restarted"
  | "moved"
  | "update"
  | "update-paused"
  | "scaling-rule"
  | "scaled"
  | "at-maximum"
  | "load-unknown"
  | "deployment"
  | "sleep"
  | "wake-failed"
  | "job-failed"
  | "backup-failed"
  | "volume-operation"
  | "volume-lost"
  | "node-state"
  | "availability"
  | "half-there"
  | "disk-full"
  | "disk-failed"
  | "resources"
  | "avoided"
  | "port-taken"
  | "route"
  | "no-task"
  | "site-failing"
  | "requests"
  | "connections"
  | "uneven"
  | "dns"
  | "certificate"
  | "loop-failed"
  | "not-encrypted";

/** One cause in the chain that explains a state. */
export interface WhyCause {
  code: WhyCode;
  /** When it occurred; 0 if unknown. */
  at: Millis;
  /** When it ends by itself; 0 if unknown. */
  until: Millis;
  text: string;
  /** The names of the first few affected tasks; `count` is the total. */
  tasks: string[];
  count: number;
  /** The task whose log may have details. */
  failedTaskId?: string;
}

/** Explains the state of a service, task or node. */
export interface Why {
  kind: "service" | "task" | "node";
  id: string;
  name: string;
  /** When this was computed, by the manager's clock. */
  now: Millis;
  /** The state in one line. */
  summary: string;
  /** Why a service cannot converge without intervention; empty while it can, and for tasks and nodes. */
  stuck: string;
  /** The newest first. */
  causes: WhyCause[];
}
