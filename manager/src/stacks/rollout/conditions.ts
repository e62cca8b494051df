// Observes a service for the state machine.

import type { Millis } from "@creel/shared";
import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Rollout, startsBeside } from "@creel/shared/kinds/rollout";
import { contextIn, ONE_OFF_MS, policyOf } from "@creel/shared/policy";
import { isRecycled } from "../../loops/restart-policy.ts";
import { spareReplicas } from "../../scaling/give-way.ts";
import {
  hasFailed,
  isFinished,
  isLive,
  isReady,
  isRebooting,
  isUpdating,
  type TaskRecord,
} from "../../store/mod.ts";
import { failsAsBefore, lastNodeOutage } from "../excuses.ts";
import { baselineTasks } from "../probes/baseline.ts";
import { serviceIn } from "../round.ts";
import { changesChecks, durationOf } from "./begin.ts";
import { faultsOf, lostNodesCause } from "./faults.ts";
import type { Capacity, Conditions, Wait } from "./machine.ts";
import { siteWatchOf } from "./sites.ts";
import type { Subject } from "./subject.ts";

export function conditionsOf(subject: Subject): Conditions {
  const { round, service, rollout, verdict } = subject;
  const faults = round.planning ? {} : faultsOf(subject);
  const isLost = lostNodesCause(subject) !== undefined;
  const hasConverged =
    verdict.state === "converged" || keepsRunning(subject) || (round.planning && isPlanned(subject));
  return {
    ...faults,
    wait: waitOf(subject, faults.stuck?.code),
    needsBaseline: rollout !== undefined && needsBaseline(subject, rollout),
    isReady: !isLost && hasAllSlots(subject) && !rollout?.waiting,
    hasPassed: false,
    hasConverged: hasConverged && !isLost,
    hasNothingToProve: hasNothingToProve(subject),
    canAbort:
      isUpdating(service) &&
      service.spec.update?.failureAction !== "continue" &&
      !failsAsBefore(subject, faults.regression),
  };
}

export function capacityOf(subject: Subject, rollout: Rollout): Capacity {
  const { round, service, phase, ready, verdict, deferred } = subject;
  const halfTime: Millis = rollout.phaseSince + durationOf(round, service) / 2;
  return {
    traffic: rollout.plan.traffic,
    canOverlap: startsBeside(rollout),
    isOldComplete: ready.old.length >= Math.min(rollout.earlier.length, verdict.progress.wanted),
    isNewComplete: deferred.length === 0,
    isOldBroken: rollout.releasesOld,
    mustDropOld:
      (rollout.isInternal || round.deployment.rollbackTo > 0) &&
      phase === "probation" &&
      round.now >= halfTime &&
      !siteWatchOf(round)?.error,
  };
}

/** Whether each slot has a new task that is ready or has completed, or waits for capacity or for a recycled worker. */
export function hasAllSlots({ service, rollout, ready, deferred, verdict: { progress } }: Subject): boolean {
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
export function keepsRunning({ round, step, verdict: { state, progress } }: Subject): boolean {
  const { timeout } = round.deployment;
  const { role } = policyOf(
    serviceIn(round, step.service).spec,
    contextIn(round.content.services, step.service),
  );
  return (
    state !== "converged" &&
    role.kind === "job" &&
    role.isGuess &&
    !progress.unheard &&
    progress.readyFor(Math.min(timeout > 0 ? timeout / 2 : Infinity, ONE_OFF_MS)) >= progress.wanted
  );
}

/** Whether a task has no node, or a global service none at all. */
export function isUnplaced({ verdict: { state, progress } }: Subject): boolean {
  return (
    (progress.wanted === 0 && state === "stuck") ||
    progress.tasks.some((task) => isLive(task) && task.nodeId === "" && task.err !== "")
  );
}

/** A plan goes on where the deployment would fail, so that it shows the whole change. */
function isPlanned(subject: Subject): boolean {
  return subject.round.now >= subject.verdict.deadline || (isUnplaced(subject) && !subject.room.isComing);
}

function needsBaseline({ round, service }: Subject, rollout: Rollout): boolean {
  return !startsBeside(rollout) && baselineTasks(round.view, service, rollout).length > 0;
}

function hasNothingToProve({ service, rollout, verdict: { progress } }: Subject): boolean {
  if (progress.wanted === 0) return true;
  const known = new Set(rollout?.earlier);
  return (
    progress.tasks.every(({ id }) => known.has(id)) && !changesChecks(service.previousSpec, service.spec)
  );
}

function waitOf(
  { round, service, room, deferred }: Subject,
  stuckCode: string | undefined,
): Wait | undefined {
  const { view, deployment } = round;
  // its holder has not had its turn
  if (
    stuckCode === "port-taken" &&
    deployment.steps.some(({ state }) => state === "waiting" || state === "due")
  )
    return "WaitingForPort";
  if (stuckCode !== "no-place" && stuckCode !== "node-down") return undefined;
  if (room.isComing || deferred.length > 0 || spareReplicas(view, service) > 0) return "WaitingForCapacity";
  const awaitsBoot = view.recordsOfService(service.id).some((task) => {
    const node = view.node(task.nodeId);
    // the scheduler may not have seen yet that it is back
    const hasJustReturned =
      isReady(node) && !isFinished(task) && task.stoppedBy?.kind === CauseKind.CAUSE_NODE_DOWN;
    return hasJustReturned || isRebooting(node, round.now);
  });
  return awaitsBoot || lastNodeOutage(view, deployment) !== undefined ? "WaitingForNode" : undefined;
}
