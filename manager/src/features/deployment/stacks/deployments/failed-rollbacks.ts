import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { terminationCause } from "../../../../diagnostics/causes/cause.ts";
import { currentTasks, Progress } from "../../../../diagnostics/causes/progress.ts";
import {
  exitedOnItsOwn,
  mayRestart,
  restartsBefore,
} from "../../../../orchestration/loops/restart-policy.ts";
import { isJob, isLive } from "../../../../state/store/mod.ts";
import { setState } from "../rollout/state.ts";
import { dependenciesOf, type Round, rejectionOf, requestUpdate } from "../round.ts";
import { isRecovering } from "../unrelated-failures.ts";
import { targetFor } from "./steps.ts";

const MAX_EXITS = 3;
/** The old version counts as started once a task has been ready for this long. */
const STABLE_MS = 30_000;
/** Gives the old version time for another start after its dependencies are ready. */
const DEPENDENCY_MS = 10_000;
const WATCH_MS = 10 * 60_000;
const TICK_MS = 1_000;

/** Monitors the services that a deployment rolled back, and rolls forward again if the old version cannot start. */
export function watchRollbacks(round: Round): boolean {
  const { view, deployment, now } = round;
  for (const step of deployment.steps.filter(({ mayReturn }) => mayReturn)) {
    const service = view.serviceByName(step.service);
    if (!service || !isWatched(round, service)) step.mayReturn = undefined;
    else if (areDependenciesReady(round, step)) rollForwardIfDown(round, step, service);
  }
  round.wakeAt = now + TICK_MS;
  return true;
}

/** Any later change, by a user or a deployment, ends the watch. */
function isWatched({ view, deployment, now, isAwaited }: Round, service: Service): boolean {
  const { state = "", startedAt = 0 } = service.updateStatus ?? {};
  const isUnchanged = state.startsWith("rollback") && startedAt <= deployment.endedAt && !isAwaited;
  const hasStarted = new Progress(view, service, now).readyFor(STABLE_MS) > 0;
  return isUnchanged && !hasStarted && now < deployment.endedAt + WATCH_MS;
}

/** While a dependency such as the database is down, exits say nothing about the version. */
function areDependenciesReady({ view, deployment, content, now }: Round, step: DeploymentStep): boolean {
  const needed = [...dependenciesOf(content, step.service)].flatMap(
    (name) => (name !== step.service && view.serviceByName(name)) || [],
  );
  return (
    !isRecovering(view, deployment, now) &&
    needed.every((each) => isJob(each) || new Progress(view, each, now).readyFor(DEPENDENCY_MS) > 0)
  );
}

function rollForwardIfDown(round: Round, step: DeploymentStep, service: Service): void {
  const { view, deployment, now } = round;
  const tasks = currentTasks(view, service).filter(({ createdAt }) => createdAt >= step.appliedAt);
  const last = tasks.findLast(exitedOnItsOwn);
  if (!last || tasks.some((task) => isLive(task) && task.state >= TaskState.TASK_STATE_STARTING)) return;
  if (restartsBefore(last) + 1 < MAX_EXITS && mayRestart(service, tasks, last, now)) return;
  step.mayReturn = undefined;
  const cause = `the previous version cannot start (${terminationCause(view, last).text})`;
  const error = rejectionOf(() => requestUpdate(round, service, targetFor(round, step).spec));
  if (error === undefined) {
    setState(step, { state: "failed" }, now);
    step.note = `returned to the new version, which may have migrated its data, because ${cause}`;
  } else step.note = `${cause}, and the new one cannot be restored: ${error}`;
  deployment.error += `\nservice ${step.service}: ${step.note}`;
}
