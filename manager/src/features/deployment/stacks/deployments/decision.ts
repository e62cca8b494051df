// The decision for a whole stack. It is pure, and docs/architecture.md has its table.
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isStepOver } from "@creel/shared/kinds/deployment";

/** A failed service, as input to the decision. */
export interface Failure {
  service: string;
  change: "none" | "create" | "update" | "canary" | "job";
  /** All its dependents set `required: false`. */
  isOptional?: boolean | undefined;
  /** It crashed the same way before the deployment. */
  crashedBefore?: boolean | undefined;
  /** It has `failure_action: continue`. */
  continuesOnFailure?: boolean | undefined;
  /** The other services have fixed a broken site, or may still do so. */
  othersFixSite?: boolean | undefined;
}

export interface StackConditions {
  steps: Pick<DeploymentStep, "state" | "changes">[];
  failures: Failure[];
  /** A user has cancelled the deployment, or the managers have rejected one of its objects. */
  interruption?: "cancelled" | "rejected" | undefined;
  /** It was made with `--now`, and is never rolled back. */
  isImmediate?: boolean | undefined;
}

type AbortReason = "cancelled" | "rejected" | "job-failed" | "update-failed" | "dependency-failed";

export type Decision = {
  /** The failed services that roll back on their own. */
  isolated: { service: string; reason: "optional" | "site-fixed" }[];
} & (
  | { action: "continue"; reason: "in-progress" }
  | { action: "roll-back"; reason: AbortReason }
  | { action: "stop"; reason: AbortReason | "completed" | "partly-failed" }
);

/** Decides whether the deployment continues, rolls back, or stops and leaves its services as they are. */
export function decide({ steps, failures, interruption, isImmediate }: StackConditions): Decision {
  const isolated: Decision["isolated"] = [];
  let abort: AbortReason | undefined = interruption;
  for (const { service, change, isOptional, crashedBefore, continuesOnFailure, othersFixSite } of failures) {
    if (change === "canary") abort ??= "update-failed";
    else if (isOptional) isolated.push({ service, reason: "optional" });
    else if (change === "job") abort ??= "job-failed";
    else if (change !== "update" || crashedBefore || continuesOnFailure) continue;
    else if (othersFixSite) isolated.push({ service, reason: "site-fixed" });
    else abort ??= "update-failed";
  }
  if (steps.some(({ state, changes }) => state === "skipped" && changes)) abort ??= "dependency-failed";
  if (abort) return { action: isImmediate ? "stop" : "roll-back", reason: abort, isolated: [] };
  if (!steps.every(isStepOver)) return { action: "continue", reason: "in-progress", isolated };
  const reason = failures.every(({ isOptional }) => isOptional) ? "completed" : "partly-failed";
  return { action: "stop", reason, isolated };
}
