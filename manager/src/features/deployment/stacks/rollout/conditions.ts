// Derives the state machine's input conditions from an observation of a service.

import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { startsBeside } from "@creel/shared/kinds/rollout";
import { contextIn, ONE_OFF_MS, policyOf } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { isRecycled } from "../../../../orchestration/loops/restart-policy.ts";
import {
  hasFailed,
  isFinished,
  isLive,
  isReady,
  isRebooting,
  isUpdating,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
import { spareReplicas } from "../../../services/scaling/spare-replicas.ts";
import { baselineTasks } from "../probes/baseline.ts";
import { serviceIn } from "../round.ts";
import { failsAsBefore, lastNodeOutage } from "../unrelated-failures.ts";
import { changesChecks } from "./begin.ts";
import { detectFailures, lostNodesCause } from "./failures.ts";
import type { Capacity, Conditions, Wait } from "./machine.ts";
import type { Observation } from "./observation.ts";

export function conditionsOf(observed: Observation): Conditions {
  const { round, service, rollout, verdict, isCanary } = observed;
  if (hasSchedule(service.spec)) return { hasConverged: true };
  const failures = round.isDryRun ? {} : detectFailures(observed);
  const isLost = lostNodesCause(observed) !== undefined;
  // the plan, and with it the number of new replicas, follows a promotion one round later
  const isPlanOutdated = !isCanary && rollout?.plan.canary?.replicas !== undefined;
  const hasConverged =
    verdict.state === "converged" || keepsRunning(observed) || (round.isDryRun && isPlanned(observed));
  return {
    ...failures,
    wait: waitOf(observed, failures.stuck?.code),
    needsBaseline: !!rollout && !startsBeside(rollout) && baselineTasks(round.view, rollout).length > 0,
    isCanary,
    isReady: !isLost && !isPlanOutdated && hasAllSlots(observed) && !rollout?.waiting,
    hasConverged: hasConverged && !isLost && !isPlanOutdated,
    hasNothingToProve: hasNothingToProve(observed),
    // a canary fails at once, whatever its failure action
    canAbort:
      !isCanary &&
      isUpdating(service) &&
      service.spec.update?.failureAction !== "continue" &&
      !failsAsBefore(observed, failures.regression),
  };
}

export function capacityOf(observed: Observation, rollout: Rollout, isHalfway: boolean): Capacity {
  const { round, phase, ready, verdict, deferred, isCanary } = observed;
  return {
    isCanary,
    traffic: rollout.plan.traffic,
    canOverlap: startsBeside(rollout),
    isOldComplete: ready.old.length >= Math.min(rollout.earlier.length, verdict.progress.wanted),
    isNewComplete: deferred.length === 0,
    isOldBroken: rollout.releasesOld,
    mustDropOld:
      (rollout.isInternal || round.deployment.rollbackTo > 0) &&
      phase === "probation" &&
      (isHalfway || !rollout.plan.keepsOld),
  };
}

/** Whether a dependent may start. It waits for the new version to serve, but not for the probation. */
export function meetsDependency(
  observed: Observation,
  condition: "started" | "healthy" | "completed",
): boolean {
  const { phase, rollout, ready } = observed;
  const { progress } = observed.verdict;
  if (condition === "completed") return progress.completed >= progress.wanted;
  const isReplaced = progress.outdated.length === 0;
  if (condition === "started" && isReplaced && progress.started >= progress.wanted) return true;
  if (phase === "finishing") return isReplaced && progress.readyFor(0) >= progress.wanted;
  const getsTraffic = observed.isCanary || rollout?.plan.traffic !== "old" || ready.old.length === 0;
  return phase !== "aborting" && hasAllSlots(observed) && getsTraffic;
}

/** Whether each slot has a new task that is ready or has completed, or waits for capacity or for a recycled worker. */
export function hasAllSlots({ service, rollout, ready, deferred, verdict }: Observation): boolean {
  const { progress } = verdict;
  if (!rollout || (!startsBeside(rollout) && progress.outdated.length > 0)) return false;
  // A later crash restarts the probation, even if it does not fail the deployment because of a node outage.
  const crashed = progress.tasks.filter(hasFailed);
  const hasCrashedSince = (task: TaskRecord): boolean =>
    crashed.some(
      (each) => progress.slotOf(each) === progress.slotOf(task) && each.createdAt > task.createdAt,
    );
  const recycled = progress.tasks.filter((task) => isRecycled(service, task) && !hasCrashedSince(task));
  const filled = new Set([...ready.fresh, ...deferred, ...recycled].map((task) => progress.slotOf(task)));
  return filled.size + progress.completed >= progress.wanted;
}

/** Whether a job has turned out to be a server. */
export function keepsRunning({ round, step, verdict: { state, progress } }: Observation): boolean {
  const { timeout } = round.deployment;
  const { spec } = serviceIn(round, step.service);
  const { role } = policyOf(spec, contextIn(round.content.services, step.service));
  const isPresumedJob = role.kind === "job" && role.isGuess;
  if (!isPresumedJob || state === "converged" || progress.unconfirmedTask) return false;
  return progress.readyFor(Math.min(timeout > 0 ? timeout / 2 : Infinity, ONE_OFF_MS)) >= progress.wanted;
}

/** Whether a task has no node, or a global service none at all. */
export function isUnplaced({ verdict: { state, progress } }: Observation): boolean {
  return (
    (progress.wanted === 0 && state === "stuck") ||
    progress.tasks.some((task) => isLive(task) && task.nodeId === "" && task.err !== "")
  );
}

/** A dry run continues where the deployment would fail, so that it shows the whole change. */
function isPlanned(observed: Observation): boolean {
  return (
    observed.round.now >= observed.verdict.deadline || (isUnplaced(observed) && !observed.capacity.isComing)
  );
}

function hasNothingToProve({ service, rollout, verdict: { progress } }: Observation): boolean {
  if (progress.wanted === 0) return true;
  const known = new Set(rollout?.earlier);
  return (
    progress.tasks.every(({ id }) => known.has(id)) && !changesChecks(service.previousSpec, service.spec)
  );
}

function waitOf(
  { round, service, capacity, deferred }: Observation,
  stuckCode: string | undefined,
): Wait | undefined {
  const { view, deployment } = round;
  // The service that holds the port may not have been updated yet.
  const hasStepsLeft = deployment.steps.some(({ state }) => state === "waiting" || state === "due");
  if (stuckCode === "port-taken" && hasStepsLeft) return "WaitingForPort";
  if (stuckCode !== "no-place" && stuckCode !== "node-down") return undefined;
  if (capacity.isComing || deferred.length > 0 || spareReplicas(view, service) > 0)
    return "WaitingForCapacity";
  const awaitsBoot = view.recordsOfService(service.id).some((task) => {
    const node = view.node(task.nodeId);
    // the scheduler may not have seen yet that it is back
    const hasJustReturned =
      isReady(node) && !isFinished(task) && task.stoppedBy?.kind === CauseKind.CAUSE_NODE_DOWN;
    return hasJustReturned || isRebooting(node, round.now);
  });
  return awaitsBoot || lastNodeOutage(view, deployment) !== undefined ? "WaitingForNode" : undefined;
}
