// Derives the stored step, rollout and update plan from a service's state. No other code changes a stored state.

import { isDeepStrictEqual } from "node:util";
import type { Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Rollout, UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { canaryPlan } from "./canary.ts";
import { capacityOf, hasAllSlots } from "./conditions.ts";
import { regressionOf } from "./failures.ts";
import { keeping, taskToKeep } from "./keep-old.ts";
import { isPhase, type Phase, planForPhase, type State, type Transition } from "./machine.ts";
import type { Observation } from "./observation.ts";
import type { Probation } from "./probation.ts";

/** Tasks that have had no traffic for this long need no time to leave the load balancers. */
const MIN_OUT_OF_ROTATION_MS = 2_000;

/** Stores a state in the step, where all phases are `running`. */
export function setState(step: DeploymentStep, { state, cause }: Transition, now: Millis): void {
  if (state !== step.state && (step.state === "waiting" || state === "applied")) step.appliedAt = now;
  if (state === "probation") step.servingSince ||= now;
  else if (state !== "canary" && state !== "finishing" && state !== "done") step.servingSince = 0;
  if (cause) Object.assign(step, { error: cause.text, taskId: cause.task?.id ?? "", note: "" });
  step.state = isPhase(state) ? "running" : state;
}

/** Stores a state in the rollout, if that changes it. */
export function rolloutWrites(observed: Observation, state: State, probation: Probation): ObjectWrite[] {
  const { round, service, rollout } = observed;
  if (!rollout || rollout.phase === "keeping") return [];
  let next = rollout;
  if (isPhase(state))
    next = {
      ...rollout,
      phase: state,
      phaseSince: state === rollout.phase ? rollout.phaseSince : round.now,
      passed: state === "finishing",
      plan: planIn(state, observed, rollout, probation),
    };
  else if (state === "done" && rollout.plan.keptTask !== "") next = keeping(rollout, service, round.now);
  return isDeepStrictEqual(next, rollout) ? [] : [ROLLOUTS.put(next, rollout.meta?.version)];
}

function planIn(phase: Phase, observed: Observation, rollout: Rollout, { isHalfway }: Probation): UpdatePlan {
  const { round, service, cleared, ready, capacity } = observed;
  const plan = { ...rollout.plan, ...planForPhase(phase, capacityOf(observed, rollout, isHalfway)), cleared };
  if (plan.canary)
    plan.canary = canaryPlan(observed, plan.canary, phase === "starting" && plan.traffic === "old");
  // the proxies count a canary's requests by themselves, and never repeat one on the old version
  if (plan.canary) return { ...plan, counting: 0 };
  if (phase === "aborting") return { ...plan, keptTask: "", abort: plan.abort ?? regressionOf(observed) };
  // the proxies count from 0 again when the new version begins to serve
  const servesNew = ready.fresh.length > 0 && plan.traffic !== "old";
  if (phase !== "finishing")
    return { ...plan, counting: (rollout.meta?.createdAt ?? 0) + 1 + Number(servesNew) };
  if (observed.phase === "probation" && rollout.earlier.length > 0)
    plan.keptTask = taskToKeep(round, service, capacity.deferred.length === 0 ? ready.old : []) ?? "";
  else if (!hasAllSlots(observed)) plan.keptTask = "";
  if (wasOutOfRotation(observed, rollout)) plan.oldWasOutOfRotation = true;
  return { ...plan, needsClearance: false, cleared: [], counting: 0 };
}

/** Whether the probation that ends now has kept all traffic from the old tasks. */
function wasOutOfRotation({ round, phase }: Observation, { plan, phaseSince }: Rollout): boolean {
  return phase === "probation" && plan.traffic === "new" && round.now - phaseSince >= MIN_OUT_OF_ROTATION_MS;
}
