import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasSchedule } from "@creel/shared/schedule";
import { endCause, type VerdictCause } from "../../causes/cause.ts";
import { type Verdict, verdictOf } from "../../causes/verdict.ts";
import { errorCodeOf, hasFailed, isJob, isLive, isUpdating } from "../../store/mod.ts";
import { type Round, serviceIn } from "./round.ts";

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
export function progressOf(round: Round, step: DeploymentStep, service: Service): Progress {
  const { view, now, planning, deployment } = round;
  if (hasSchedule(service.spec)) return DONE;
  const verdict = verdictOf(view, service, now, {
    since: step.appliedAt,
    timeoutMs: deployment.timeout,
    completes: dependentsOf(round, step).includes("completed"),
    failsWithRollback: step.changes ? "begun" : undefined,
    mayGetPorts: deployment.steps.some(({ state }) => state === "waiting" || state === "due"),
    ...(planning && { steadyMs: 0 }),
  });
  const slots = verdict.progress;
  const isReplaced = slots.outdated.length === 0;
  const progress: Progress = {
    started: isReplaced && slots.started >= slots.wanted,
    healthy: isReplaced && slots.readyFor(0) >= slots.wanted,
    completed: slots.completed >= slots.wanted,
    done: verdict.state === "converged",
  };
  if (progress.done) return planning ? DONE : progress;
  const limit = Math.min(deployment.timeout > 0 ? deployment.timeout / 2 : Infinity, MAY_KEEP_RUNNING_MS);
  if (serviceIn(round, step.service).mayKeepRunning && slots.readyFor(limit) >= slots.wanted)
    return {
      ...progress,
      done: true,
      note: "it still runs, and is not restarted when it ends: give a server another restart policy",
    };

  if (planning) {
    const isUnplaced = slots.tasks.some((task) => isLive(task) && task.nodeId === "" && task.err !== "");
    if (now >= verdict.deadline || isUnplaced) return DONE;
    round.wakeAt = Math.min(round.wakeAt, verdict.deadline);
    return progress;
  }
  round.wakeAt = Math.min(round.wakeAt, now + TICK_MS);
  return { ...progress, failure: earlyFailure(round, step, service, verdict) ?? failureOf(service, verdict) };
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
