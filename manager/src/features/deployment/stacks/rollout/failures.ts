// Detects the failures of a service that is being deployed. The state machine decides which of them count.

import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CheckFailure, Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { policyOf } from "@creel/shared/policy";
import { restartConditionOf } from "@creel/shared/stack";
import { terminationCause, type VerdictCause } from "../../../../diagnostics/causes/cause.ts";
import { progressTimeoutOf } from "../../../../diagnostics/causes/deadline.ts";
import { nodeName, taskName } from "../../../../diagnostics/causes/format.ts";
import { STARTED_MS } from "../../../../diagnostics/causes/progress.ts";
import { type StartWait, startWaits } from "../../../../orchestration/loops/readiness/start-waits.ts";
import { endedWithin, exitedOnItsOwn, isRecycled } from "../../../../orchestration/loops/restart-policy.ts";
import { exceedsFailureRatio, startWaitText } from "../../../../orchestration/loops/updater/failures.ts";
import {
  couldNotStart,
  errorCodeOf,
  hasFailed,
  isDown,
  isJob,
  isMisdirected,
  isPerNode,
  isUpdating,
  type StoreView,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
import { isAwaitedAs } from "../round.ts";
import { isRecovering, lastNodeOutage } from "../unrelated-failures.ts";
import { lastingCanaryCrash } from "./canary.ts";
import type { RolloutFailures } from "./machine.ts";
import type { Observation } from "./observation.ts";
import { brokenSiteOf } from "./sites.ts";

/** A service that is unreachable for this long is superseded by the next queued deployment. */
const SUPERSEDE_AFTER_MS = 60_000;
const SUPERSEDED = "was superseded by the next deployment";

type FailureCause = VerdictCause | undefined;

const withPrefix = (heading: string, cause: FailureCause): FailureCause =>
  cause && { ...cause, text: `${heading}: ${cause.text}` };

export function detectFailures(observed: Observation): RolloutFailures {
  const { round, rollout, phase } = observed;
  const regression = regressionOf(observed);
  const isOpen = rollout !== undefined && phase !== "finishing";
  const waits = startWaits(round.view, observed.service).filter(({ kind }) => isOpen || kind === "health");
  return {
    fatal: updateFailure(observed),
    regression: withPrefix(
      phase === "canary" ? "failed as a canary" : "failed during probation",
      regression && probeFailureCause(round.view, regression),
    ),
    urgent: missedDeadline(observed, waits) ?? superseded(observed, waits) ?? awaitedCrash(observed),
    stuck: stuck(observed),
    timedOut: timeout(observed),
  };
}

/** Evidence that the release is bad: a failed probe, a crashed task or a broken site. */
export function regressionOf(observed: Observation): CheckFailure | undefined {
  const { round, rollout, ready, step, phase } = observed;
  if (!rollout) return undefined;
  if (rollout.fault) return rollout.fault;
  const crashed = phase === "canary" ? lastingCanaryCrash(observed) : crashedTask(observed, rollout);
  if (crashed) return { taskId: crashed.id, text: "" };
  const site = phase === "finishing" || phase === "canary" ? undefined : brokenSiteOf(round, step);
  return site && { taskId: ready.fresh[0]?.id ?? "", text: `breaks the site: ${site.text}` };
}

/** A probe failure with an empty text stands for the task's exit. */
export function probeFailureCause(view: StoreView, { taskId, text }: CheckFailure): VerdictCause {
  const task = view.record(taskId);
  if (task && text === "") return terminationCause(view, task);
  return { code: "bad-answers", text: `${task ? taskName(view, task) : "a new task"} ${text}`, task };
}

/** A global service whose nodes are all down needs no tasks, but that must not count as a passed probation. */
export function lostNodesCause({ round: { view }, service, phase, verdict }: Observation): FailureCause {
  const { progress } = verdict;
  if (phase === "finishing" || !isPerNode(service)) return undefined;
  if (progress.wanted > 0 || progress.completed > 0 || progress.unconfirmedTask) return undefined;
  const task = progress.tasks.findLast(({ nodeId }) => isDown(view.node(nodeId)));
  if (!task) return undefined;
  return {
    code: "node-down",
    text: `no task is known to be running: ${nodeName(view, task.nodeId)} is down`,
  };
}

function crashedTask(
  { round, step, service, verdict: { progress } }: Observation,
  rollout: Rollout,
): TaskRecord | undefined {
  // A new service's first tasks may exit because dependencies are not up yet, or fail to start on one node. They restart as
  // usual.
  const hasOtherChanges = round.deployment.steps.some((other) => other !== step && other.changes);
  const isNewService = rollout.earlier.length === 0 && !isUpdating(service);
  const isFirstStart = (task: TaskRecord): boolean => {
    const isRetried = hasFailed(task) || restartConditionOf(service.spec) === "any";
    const mayBeTransient =
      hasOtherChanges || couldNotStart(task) || task.state === TaskState.TASK_STATE_COMPLETE;
    return isNewService && endedWithin(task, STARTED_MS) && isRetried && mayBeTransient;
  };
  const crashed = progress.tasks
    .filter(
      (task) => task.updatedAt >= step.appliedAt && isBadExit(service, task, rollout) && !isFirstStart(task),
    )
    .filter((task) => !(hasFailed(task) && isRecovering(round.view, round.deployment, task.updatedAt)));
  const slots = new Set(crashed.map((task) => progress.slotOf(task)));
  return exceedsFailureRatio(service, slots.size, progress.wanted) ? crashed[0] : undefined;
}

/** Whether an exit counts against the version, regardless of run time: the task failed, or was expected to keep running. */
function isBadExit(service: Service, task: TaskRecord, { earlier, hasChecks }: Rollout): boolean {
  const { spec } = service;
  if (isRecycled(service, task) || !exitedOnItsOwn(task)) return false;
  const replacesServer = earlier.length > 0 && (hasChecks || spec.mayEnd === true);
  const servesRoutes = policyOf(spec).routes.some(({ redirect }) => !redirect);
  const mustKeepRunning = restartConditionOf(spec) === "any" || replacesServer || servesRoutes;
  return hasFailed(task) || mustKeepRunning;
}

function updateFailure({ round: { view }, step, service, verdict }: Observation): FailureCause {
  const { state, cause } = verdict;
  if (!cause || (state !== "paused" && state !== "rolled-back")) return undefined;
  if (service.updateStatus?.state === "paused") return withPrefix("could not be updated", cause);
  // a leader may be lost after it has begun the rollback, and before it has stored why
  const task = cause.task
    ? undefined
    : view.recordsOfService(service.id).find((each) => hasFailed(each) && each.updatedAt >= step.appliedAt);
  return withPrefix(
    "was rolled back",
    task ? { ...cause, task, text: `${cause.text}; ${terminationCause(view, task).text}` } : cause,
  );
}

/** A new task has missed the same deadline as in `service update`. For ports and routes, `--timeout` adds to it. */
function missedDeadline({ round, step, service }: Observation, waits: StartWait[]): FailureCause {
  const { view, deployment, now } = round;
  // a service that is not being updated may be unhealthy only until its database is up
  const mayAwaitOthers =
    !isUpdating(service) &&
    !isAwaitedAs(round, step.service, "healthy") &&
    deployment.steps.some((other) => other !== step && other.changes);
  const isOver = ({ kind, until }: StartWait): boolean => {
    if (kind === "health") return now >= until && !mayAwaitOthers && !isRecovering(view, deployment, now);
    return deployment.timeout >= 0 && now >= until + deployment.timeout;
  };
  const wait = waits.find((each) => each.failsUpdate && isOver(each));
  if (!wait) return undefined;
  const { task, kind } = wait;
  const heading = isUpdating(service) ? "could not be updated" : "cannot converge";
  const code = kind === "health" ? "unhealthy" : "unreachable";
  return withPrefix(heading, { code, text: `${taskName(view, task)} ${startWaitText(wait)}`, task });
}

/** Fails early if waiting is probably futile and another deployment, which may be the fix, is queued. */
function superseded({ round, step, verdict, rollout, phase }: Observation, waits: StartWait[]): FailureCause {
  const waiting = phase === "finishing" ? undefined : rollout?.waiting;
  const isLate = (waits.length > 0 || waiting) && round.now >= step.appliedAt + SUPERSEDE_AFTER_MS;
  if (!round.isAwaited || !(isLate || waits.some(({ task }) => isMisdirected(task)))) return undefined;
  return withPrefix(SUPERSEDED, waiting ? probeFailureCause(round.view, waiting) : verdict.cause);
}

/** A single task failure suffices if dependents are waiting for the service's health, or another deployment is queued. */
function awaitedCrash({ round, step, service, verdict }: Observation): FailureCause {
  const task = verdict.progress.tasks.findLast(hasFailed);
  if (isJob(service) || isUpdating(service) || !task || task.updatedAt < step.appliedAt) return undefined;
  const wasNeverHealthy = errorCodeOf(task) === "unhealthy" && task.runningSince === 0;
  if (wasNeverHealthy && isAwaitedAs(round, step.service, "healthy"))
    return withPrefix("did not become healthy", terminationCause(round.view, task));
  return round.isAwaited ? withPrefix(SUPERSEDED, terminationCause(round.view, task)) : undefined;
}

function stuck(observed: Observation): FailureCause {
  const { state, cause } = observed.verdict;
  if (state !== "stuck" || !cause) return withPrefix("failed during probation", lostNodesCause(observed));
  const isEndOfJob = isJob(observed.service) && cause.task !== undefined && hasFailed(cause.task);
  return isEndOfJob || cause.code === "keeps-ending" ? cause : withPrefix("cannot converge", cause);
}

/** A node's outage restarts the timeout. Otherwise, a service that waits for capacity or a port depends on the timeouts of others. */
function timeout(observed: Observation): FailureCause {
  const { round, service, rollout, verdict } = observed;
  if (round.now < verdict.deadline) return undefined;
  const outage = lastNodeOutage(round.view, round.deployment);
  const limit = progressTimeoutOf(service, verdict.progress.tasks, round.deployment.timeout);
  if (outage !== undefined && round.now < outage + limit) return undefined;
  if (rollout?.waiting)
    return withPrefix("did not become ready in time", probeFailureCause(round.view, rollout.waiting));
  if (verdict.state === "timed-out") return withPrefix("did not converge", verdict.cause);
  return outage === undefined ? undefined : stuck(observed);
}
