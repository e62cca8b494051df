// The services of a deployment share one probation, so that each new version is observed together with the others. It begins when
// every service that changes is ready, and begins anew if one stops being ready. Elapsed time alone does not pass it: the new tasks
// on nodes that can probe them, and the sites that have a baseline, must also have been checked after its end.

import { type Millis, maxOf } from "@creel/shared";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isStepOver } from "@creel/shared/kinds/deployment";
import { canProbeTasks } from "../../../../state/store/mod.ts";
import type { Round } from "../round.ts";
import type { Conditions } from "./machine.ts";
import type { Observation } from "./observation.ts";
import { siteWatchOf } from "./sites.ts";

const DEFAULT_MS = 20_000;
/** A new leader observes for at least this long, since nodes could not report without a leader. */
const NEW_LEADER_MS = 10_000;
const EXTENSION_MS = 1_000;

export interface Probation {
  duration: Millis;
  /** 0 until the probation starts. */
  until: Millis;
  /** Half of the probation has elapsed, and the sites work. */
  isHalfway: boolean;
  /** The probation has elapsed, and the final probes found no error. */
  hasPassed: boolean;
}

export function probationOf(round: Round, services: (Observation & { conditions: Conditions })[]): Probation {
  const { view, deployment, now, leadsSince } = round;
  const open = services.filter(({ phase }) => phase !== "finishing");
  const duration = maxOf(
    open.map(({ service }) => service.spec.update?.monitor || (deployment.probation ?? DEFAULT_MS)),
    0,
  );
  const isReady = (step: DeploymentStep): boolean => {
    const { phase, conditions } = open.find((each) => each.step === step) ?? {};
    if (!conditions) return !step.changes || step.awaitsPromotion || isStepOver(step);
    return (
      phase === "probation" && conditions.isReady === true && !conditions.regression && !conditions.fatal
    );
  };
  const inactive = { duration, isHalfway: false, hasPassed: false };
  if (open.length === 0) return { ...inactive, until: deployment.probationUntil };
  if (!deployment.steps.every(isReady)) return { ...inactive, until: 0 };

  const planned = Math.max(
    deployment.probationUntil || now + duration,
    leadsSince + Math.min(duration, NEW_LEADER_MS),
  );
  // Pooled connections reach the new version only when the old tasks are gone, so the last quarter waits for that.
  const hasPooledTasks = open.some(
    ({ rollout, verdict: { progress } }) =>
      rollout?.isInternal && progress.outdated.length + progress.stopping.length > 0,
  );
  const earliest = now + Math.ceil(duration / 4);
  const until = hasPooledTasks && planned <= earliest ? earliest + EXTENSION_MS : planned;

  const isUnchecked = ({ rollout, ready }: Observation): boolean =>
    (rollout?.lookedAt ?? 0) < until && ready.fresh.some(({ nodeId }) => canProbeTasks(view.node(nodeId)));
  const sites = siteWatchOf(round);
  const sitesPass = !sites?.hasBaseline || (sites.passedAt >= until && !sites.error);
  return {
    duration,
    until,
    isHalfway: now >= planned - duration / 2 && !sites?.error,
    hasPassed: now >= until && !open.some(isUnchecked) && sitesPass,
  };
}
