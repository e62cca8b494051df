// The services of a deployment share one probation: no old task stops while anything may still fail.

import { type Millis, maxOf } from "@creel/shared";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isStepOver } from "@creel/shared/kinds/deployment";
import { canAskTasks } from "../../store/mod.ts";
import type { Round } from "../round.ts";
import { durationOf } from "./begin.ts";
import { siteWatchOf } from "./sites.ts";
import type { Subject } from "./subject.ts";

/** A new leader watches for this long itself: nodes could not report while there was none. */
const NEW_LEADER_MS = 10_000;

/** When the probation of these services ends; 0 until all are ready and the deployment's other steps are over. */
export function probationEnd(round: Round, open: Subject[]): Millis {
  const { deployment, now, leadsSince } = round;
  const isSettled = (step: DeploymentStep): boolean => {
    const subject = open.find((each) => each.step === step);
    if (!subject) return !step.changes || isStepOver(step);
    const { outdated, stopping } = subject.verdict.progress;
    return step.servingSince > 0 && !(subject.rollout?.isInternal && outdated.length + stopping.length > 0);
  };
  const endOf = ({ step, service }: Subject): Millis => {
    const duration = durationOf(round, service);
    return Math.max(step.servingSince + duration, leadsSince + Math.min(duration, NEW_LEADER_MS));
  };
  return deployment.steps.every(isSettled) ? maxOf(open.map(endOf), deployment.probationUntil || now) : 0;
}

/** Whether the probation is over, and the probes have found all tasks and sites well since. */
export function hasPassed(round: Round, open: Subject[]): boolean {
  const until = round.deployment.probationUntil;
  const isUnchecked = ({ rollout, ready }: Subject): boolean =>
    (rollout?.lookedAt ?? 0) < until &&
    ready.fresh.some(({ nodeId }) => canAskTasks(round.view.node(nodeId)));
  const sites = siteWatchOf(round);
  const areSitesWell = !sites?.hasBaseline || (sites.passedAt >= until && !sites.error);
  return until > 0 && round.now >= until && !open.some(isUnchecked) && areSitesWell;
}
