import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { takesShare } from "@creel/shared/kinds/canary";
import { type Verdict, verdictOf } from "../../../../diagnostics/causes/verdict.ts";
import { type ReadyTasks, readyTasks } from "../../../../state/feature-state/mod.ts";
import { acceptsTraffic, canProbeTasks, type TaskRecord } from "../../../../state/store/mod.ts";
import { isAwaitedAs, type Round } from "../round.ts";
import { rolloutIn } from "./begin.ts";
import { isPhase, type Phase } from "./machine.ts";

/** The state of a deployment's capacity shortage. */
export interface CapacityOutlook {
  /** Capacity is being freed, so an unscheduled task may be placed soon. */
  isComing: boolean;
  /** New tasks that get their node when the probation is over. */
  deferred: TaskRecord[];
}

/** One round's snapshot of a service whose new spec has been applied. */
export interface Observation {
  round: Round;
  step: DeploymentStep;
  service: Service;
  rollout: Rollout | undefined;
  phase: Phase;
  /** Its new version is a canary that nobody has promoted. */
  isCanary: boolean;
  verdict: Verdict;
  /** Ids of the new tasks that have passed their checks or need none. Empty unless traffic is gated on the checks. */
  cleared: string[];
  ready: ReadyTasks;
  capacity: CapacityOutlook;
  /** New tasks that get a node only after the probation. */
  deferred: TaskRecord[];
}

export function observe(
  round: Round,
  step: DeploymentStep,
  service: Service,
  capacity: CapacityOutlook,
): Observation {
  const { view, now, isDryRun, deployment } = round;
  const rollout = rolloutIn(round, service);
  const phase = phaseOf(round, rollout);
  const serverGoal = isDryRun || rollout?.passed ? "ready" : "steady";
  const verdict = verdictOf(view, service, now, {
    since: Math.max(
      step.appliedAt,
      round.leadsSince,
      deployment.canary?.percentChangedAt ?? 0,
      rollout?.passed ? deployment.probationUntil : 0,
    ),
    timeoutMs: deployment.timeout,
    goal: isAwaitedAs(round, step.service, "completed") ? "completed" : serverGoal,
    failsWithRollback: step.changes ? "begun" : undefined,
  });
  const { tasks, outdated } = verdict.progress;
  const passed = new Set([...(rollout?.earlier ?? []), ...(rollout?.admitted ?? [])]);
  const cleared = (rollout?.plan.needsClearance && outdated.length > 0 ? tasks : [])
    .filter((task) => acceptsTraffic(task) && (passed.has(task.id) || !canProbeTasks(view.node(task.nodeId))))
    .map(({ id }) => id);
  const ready = readyTasks(view, service, rollout && { ...rollout.plan, cleared });
  const deferred = capacity.deferred.filter(({ serviceId }) => serviceId === service.id);
  const isCanary = takesShare(deployment, step.service);
  return { round, step, service, rollout, phase, isCanary, verdict, cleared, ready, capacity, deferred };
}

/** A dry run skips the probation. */
export function phaseOf({ isDryRun }: Round, rollout: Rollout | undefined): Phase {
  return rollout && isPhase(rollout.phase) && !isDryRun ? rollout.phase : "finishing";
}
