import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Probation } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasSchedule } from "@creel/shared/schedule";
import { endCause, type VerdictCause } from "../../causes/cause.ts";
import { type Verdict, verdictOf } from "../../causes/verdict.ts";
import { spareReplicas } from "../../scaling/give-way.ts";
import {
  errorCodeOf,
  hasFailed,
  isJob,
  isLive,
  isUpdating,
  startsBeside,
  type TaskRecord,
} from "../../store/mod.ts";
import { probationIn } from "./probation.ts";
import type { Room } from "./room.ts";
import { type Round, serviceIn } from "./round.ts";
import {
  isInTrouble,
  isNeedless,
  lackingSlots,
  lostNodesCause,
  objectionCause,
  probationFailure,
  servingNote,
  unprovenNote,
  unreachableCause,
} from "./standing.ts";

/** How long a job that may be a server is waited for. */
const MAY_KEEP_RUNNING_MS = 60_000;
/** What depends on the time is looked at this often. */
const TICK_MS = 250;

/** How far a service has come with its current spec. The first three are the conditions of dependencies. */
export interface Progress {
  started: boolean;
  healthy: boolean;
  completed: boolean;
  /** Nothing is left to wait for. */
  done: boolean;
  note?: string;
  /** Its text follows the service's name. */
  failure?: VerdictCause | undefined;
}

const DONE: Progress = { started: true, healthy: true, completed: true, done: true };

/** What the verdict on a service that has got its spec means for the deployment. */
export function progressOf(round: Round, step: DeploymentStep, service: Service, room: Room): Progress {
  const { view, now, planning, deployment } = round;
  if (hasSchedule(service.spec)) return DONE;
  const probation = probationIn(round, service);
  const judged = verdictOf(view, service, now, {
    since: Math.max(step.appliedAt, probation?.passed ? deployment.probationUntil : 0),
    timeoutMs: deployment.timeout,
    completes: dependentsOf(round, step).includes("completed"),
    failsWithRollback: step.changes ? "begun" : undefined,
    mayGetPorts: deployment.steps.some(({ state }) => state === "waiting" || state === "due"),
    ...((planning || probation?.passed) && { steadyMs: 0 }),
  });
  if (judged.state === "rolled-back") judged.cause &&= withFailedTask(round, step, service, judged.cause);
  const deferred = room.deferred.filter(({ serviceId }) => serviceId === service.id);
  const awaitsRoom =
    judged.state === "stuck" &&
    judged.cause?.code === "no-place" &&
    (room.isComing || deferred.length > 0 || spareReplicas(view, service) > 0);
  const verdict: Verdict = awaitsRoom ? { ...judged, state: "converging" } : judged;
  const slots = verdict.progress;
  const isReplaced = slots.outdated.length === 0;
  const progress: Progress = {
    started: isReplaced && slots.started >= slots.wanted,
    healthy: isReplaced && slots.readyFor(0) >= slots.wanted,
    completed: slots.completed >= slots.wanted,
    done: verdict.state === "converged",
  };
  const lost = probation && !probation.passed && lostNodesCause(view, service, slots);
  if (lost) return { ...progress, done: false, failure: headed("has failed its probation", lost) };
  if (probation && !probation.passed && !(progress.done && isNeedless(service, probation, slots)))
    return onProbation(round, step, { service, probation, verdict, deferred }, progress.completed);
  if (progress.done)
    return planning
      ? DONE
      : { ...progress, note: probation && unprovenNote(view, service, probation, slots) };
  const limit = Math.min(deployment.timeout > 0 ? deployment.timeout / 2 : Infinity, MAY_KEEP_RUNNING_MS);
  if (
    serviceIn(round, step.service).mayKeepRunning &&
    !slots.unheard &&
    slots.readyFor(limit) >= slots.wanted
  )
    return {
      ...progress,
      done: true,
      note: "it still runs, and is not restarted when it ends: give a server another restart policy",
    };

  if (planning) {
    const isUnplaced =
      (slots.wanted === 0 && judged.state === "stuck") ||
      slots.tasks.some((task) => isLive(task) && task.nodeId === "" && task.err !== "");
    if (now >= verdict.deadline || (isUnplaced && !room.isComing)) return DONE;
    round.wakeAt = Math.min(round.wakeAt, verdict.deadline, isUnplaced ? now + TICK_MS : Infinity);
    return progress;
  }
  round.wakeAt = Math.min(round.wakeAt, now + TICK_MS);
  return { ...progress, failure: earlyFailure(round, step, service, verdict) ?? failureOf(service, verdict) };
}

/** A leader may be lost after it has begun the rollback, and before it has stored why. */
function withFailedTask(
  { view }: Round,
  step: DeploymentStep,
  { id }: Service,
  cause: VerdictCause,
): VerdictCause {
  if (cause.task) return cause;
  const task = view.recordsOfService(id).find((each) => hasFailed(each) && each.updatedAt >= step.appliedAt);
  return task ? { ...cause, task, text: `${cause.text}; ${endCause(view, task).text}` } : cause;
}

/** A service on probation, with the tasks that have to wait for room until it has passed. */
interface Standing {
  service: Service;
  probation: Probation;
  verdict: Verdict;
  deferred: TaskRecord[];
}

/** Notes in the step since when the new version serves. Dependents wait for that alone. */
function onProbation(round: Round, step: DeploymentStep, standing: Standing, completed: boolean): Progress {
  const { service, probation, verdict, deferred } = standing;
  const slots = verdict.progress;
  const isBeside = startsBeside(probation) || slots.outdated.length === 0;
  const isServing = isBeside && lackingSlots(round, service, slots, deferred) === 0;
  const isReady = isServing && !probation.waiting;
  const wasReady = step.servingSince > 0;
  step.servingSince = isReady ? step.servingSince || round.now : 0;
  round.wakeAt = Math.min(round.wakeAt, round.now + TICK_MS);
  const waiting = probation.waiting && objectionCause(round.view, probation.waiting);
  return {
    started: isServing || (slots.outdated.length === 0 && slots.started >= slots.wanted),
    healthy: isServing,
    completed,
    done: false,
    note: isReady ? servingNote(round, service, probation, slots, deferred.length) : waiting?.text,
    failure: failureOnProbation(round, step, standing, isReady || wasReady),
  };
}

/** `isReady`: it waits for the probation's end or for others, so that its time does not run out. */
function failureOnProbation(
  round: Round,
  step: DeploymentStep,
  { service, probation, verdict }: Standing,
  isReady: boolean,
): VerdictCause | undefined {
  if (verdict.state === "paused" || verdict.state === "rolled-back") return failureOf(service, verdict);
  const isLeftToUpdater = isUpdating(service) && service.spec?.update?.failureAction !== "continue";
  const failure = isLeftToUpdater
    ? undefined
    : probationFailure(round, step, service, probation, verdict.progress);
  if (failure) return headed("has failed its probation", failure);
  if (isReady) return undefined;
  const unreachable = unreachableCause(round, service, probation, verdict.progress);
  if (unreachable)
    return headed(probation.earlier.length > 0 ? "could not be updated" : "cannot converge", unreachable);
  const waiting = probation.waiting && objectionCause(round.view, probation.waiting);
  if (waiting && round.now >= verdict.deadline) return headed("did not become ready in time", waiting);
  const cause = waiting ?? verdict.cause;
  if (cause && round.isAwaited && isInTrouble(round, step, probation, verdict.progress))
    return headed("gives way to the next deployment", cause);
  return earlyFailure(round, step, service, verdict) ?? failureOf(service, verdict);
}

/** The conditions with which other services of the deployment depend on this one. */
function dependentsOf(round: Round, { service }: DeploymentStep): string[] {
  return round.deployment.steps
    .flatMap((other) => serviceIn(round, other.service).dependsOn)
    .filter((dependency) => dependency.service === service)
    .map(({ condition }) => condition);
}

const headed = (heading: string, cause: VerdictCause): VerdictCause => ({
  ...cause,
  text: `${heading}: ${cause.text}`,
});

function failureOf(service: Service, { state, cause }: Verdict): VerdictCause | undefined {
  if (!cause || state === "converging") return undefined;
  if (state === "timed-out") return headed("did not converge", cause);
  if (state === "stuck") {
    const isEndOfJob = isJob(service) && cause.task !== undefined && hasFailed(cause.task);
    return isEndOfJob || cause.code === "keeps-ending" ? cause : headed("cannot converge", cause);
  }
  return headed(service.updateStatus?.state === "paused" ? "could not be updated" : "was rolled back", cause);
}

/** One failed task is enough if others wait: dependents for its health, or the next deployment, which may be the remedy. */
function earlyFailure(
  round: Round,
  step: DeploymentStep,
  service: Service,
  { state, progress }: Verdict,
): VerdictCause | undefined {
  if (state === "paused" || state === "rolled-back" || isJob(service) || isUpdating(service))
    return undefined;
  const task = progress.tasks.findLast(hasFailed);
  if (!task || task.updatedAt < step.appliedAt) return undefined;
  const wasNeverHealthy = errorCodeOf(task) === "unhealthy" && task.runningSince === 0;
  if (wasNeverHealthy && dependentsOf(round, step).includes("healthy"))
    return headed("did not become healthy", endCause(round.view, task));
  return round.isAwaited ? headed("gives way to the next deployment", endCause(round.view, task)) : undefined;
}
