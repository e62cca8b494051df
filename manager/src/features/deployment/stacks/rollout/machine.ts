// The state machine of one service in a deployment. It is pure, and docs/architecture.md has its table.
import type { UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { VerdictCause } from "../../../../diagnostics/causes/cause.ts";

/** The states of a service that has its new spec. One without a rollout, such as a job, begins in `finishing`. */
export type Phase = "baseline" | "starting" | "probation" | "canary" | "finishing" | "aborting";

export type State = "waiting" | "due" | "applied" | Phase | "done" | "failed" | "skipped" | "undone";

/** Why a stuck service may still converge. */
export type Wait = "WaitingForCapacity" | "WaitingForNode" | "WaitingForPort";

/** Each message is to be prefixed with the service's name. */
export interface RolloutFailures {
  /** The update was paused or rolled back, or a user has changed or removed the service. */
  fatal?: VerdictCause | undefined;
  /** A new task has crashed or responds badly, or a site has broken. */
  regression?: VerdictCause | undefined;
  /** A new task is failing, and traffic, dependents or the next deployment cannot wait for the timeout. */
  urgent?: VerdictCause | undefined;
  stuck?: VerdictCause | undefined;
  timedOut?: VerdictCause | undefined;
}

/** The input of {@link transition}. */
export interface Conditions extends RolloutFailures {
  dependencies?: "pending" | "met" | "failed";
  /** The required work: store a new spec, repeat a failed probation, wait for convergence, or nothing. */
  work?: "update" | "probation" | "converge" | "none";
  /** The phase to begin in, once the new spec is stored. */
  firstPhase?: Phase | undefined;
  wait?: Wait | undefined;
  /** The old tasks have not been probed yet, and would be stopped. */
  needsBaseline?: boolean;
  /** Each slot has a new task that has passed its checks. */
  isReady?: boolean;
  /** The probation that all services of the deployment share is over, and its last checks were good. */
  hasPassed?: boolean;
  hasConverged?: boolean;
  /** No task or route is new. */
  hasNothingToProve?: boolean;
  /** An update is under way, which must be paused or rolled back on a failure. */
  canAbort?: boolean;
  /** The new version is a canary that nobody has promoted. */
  isCanary?: boolean;
}

export interface Transition {
  state: State;
  /** Set when the state is "failed". */
  cause?: VerdictCause;
  wait?: Wait | undefined;
}

const ABORTED: VerdictCause = { code: "update-failed", text: "failed during probation" };
const AFTER_WAITING = { update: "due", probation: "applied", converge: "finishing", none: "done" } as const;

export const isPhase = (state: string): state is Phase =>
  ["baseline", "starting", "probation", "canary", "finishing", "aborting"].includes(state);

/** The next state. Only the stack's decision leads from `due` to `applied`, and to `undone`. */
export function transition(state: State, conditions: Conditions): Transition {
  const { fatal, dependencies, work = "update", regression, hasConverged, wait, isCanary } = conditions;
  if (fatal) return { state: "failed", cause: fatal };
  if (state === "waiting" && dependencies === "failed") return { state: "skipped" };
  if (state === "waiting" && dependencies === "met") return { state: AFTER_WAITING[work] };
  if (state === "applied") return { state: conditions.firstPhase ?? "due" };
  if (!isPhase(state)) return { state };

  if (state === "aborting" || regression) {
    if (conditions.canAbort) return { state: "aborting" };
    if (state !== "finishing") return { state: "failed", cause: regression ?? ABORTED };
  }
  if (state === "canary") return { state: isCanary ? "canary" : "starting" };
  if (hasConverged && !isCanary && (state === "finishing" || conditions.hasNothingToProve))
    return { state: "done" };
  const passed = isCanary ? "canary" : "finishing";
  if (state !== "finishing" && conditions.isReady)
    return { state: state === "probation" && conditions.hasPassed ? passed : "probation" };
  // A task was lost for reasons unrelated to the release. Its replacement gets a full probation.
  if (state === "probation") return { state: "starting", wait };

  const cause = conditions.urgent ?? (wait ? undefined : conditions.stuck) ?? conditions.timedOut;
  if (cause) return { state: "failed", cause };
  if (state === "finishing") return { state, wait };
  return { state: conditions.needsBaseline ? "baseline" : "starting", wait };
}

/** Together with the phase, determines which tasks run and get traffic. */
export interface Capacity {
  /** The version that currently gets the traffic. */
  traffic: UpdatePlan["traffic"];
  canOverlap: boolean;
  /** Whether each version has enough ready tasks to carry the load alone. */
  isOldComplete: boolean;
  isNewComplete: boolean;
  isOldBroken: boolean;
  /** The old tasks stop before the probation ends: callers may have pooled connections to them, or a user is rolling them back. */
  mustDropOld: boolean;
  /** Only the share of a canary reaches the new version. */
  isCanary?: boolean;
}

type PhasePlan = Pick<UpdatePlan, "startFirst" | "isHeld" | "keepsOld" | "staysOpen" | "traffic">;

/** The update plan for the updater and the dispatcher in a phase. */
export function planForPhase(phase: Phase, capacity: Capacity): PhasePlan {
  const { canOverlap, isOldBroken, mustDropOld } = capacity;
  if (capacity.isCanary)
    return { startFirst: true, isHeld: false, keepsOld: true, staysOpen: true, traffic: "old" };
  const staysOpen = phase !== "finishing";
  return {
    startFirst: canOverlap,
    isHeld: phase === "baseline",
    keepsOld: canOverlap && staysOpen && !isOldBroken && !mustDropOld,
    staysOpen,
    traffic: trafficIn(phase, capacity),
  };
}

function trafficIn(phase: Phase, capacity: Capacity): UpdatePlan["traffic"] {
  if (phase === "aborting") return "old";
  // Once the new version has all traffic, it keeps it unless the rollout aborts. A new task that is lost sends the rollout back to
  // `starting`, but must not move the visitors back and forth between the versions.
  if (capacity.traffic === "new" || capacity.isOldBroken) return "new";
  if (!capacity.canOverlap || phase === "finishing") return "both";
  if (phase === "probation") return capacity.isNewComplete ? "new" : "both";
  return capacity.isOldComplete ? "old" : "both";
}
