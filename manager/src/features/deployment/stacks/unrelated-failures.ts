// Failures that are not the release's fault: those that predate it, and those that follow a node's reboot or loss.
import { type Millis, maxOf } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Crash, Deployment, DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { deploymentsOf } from "@creel/shared/kinds/deployment";
import type { VerdictCause } from "../../../diagnostics/causes/cause.ts";
import { currentTasks } from "../../../diagnostics/causes/progress.ts";
import { byAge } from "../../../orchestration/loops/slots.ts";
import type { ReadyTasks } from "../../../state/feature-state/mod.ts";
import {
  acceptsTraffic,
  errorCodeOf,
  hasFailed,
  isJob,
  isNeverHealthy,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";

/** After a reboot, tasks start in any order, and may fail until their database is back. */
const RECOVERY_MS = 60_000;
/** Run times within this tolerance count as equal. */
const TOLERANCE_MS = 3_000;

const outages = new WeakMap<StoreView, Map<string, Millis | undefined>>();

const endedWithNode = ({ state, stoppedBy }: TaskRecord): boolean =>
  stoppedBy?.kind === CauseKind.CAUSE_NODE_DOWN ||
  (state === TaskState.TASK_STATE_SHUTDOWN && (!stoppedBy || stoppedBy.kind === CauseKind.CAUSE_ENDED));

/** The last time during the deployment that a node outage stopped one of the stack's tasks. */
export function lastNodeOutage(view: StoreView, { id, stack, startedAt }: Deployment): Millis | undefined {
  return outages
    .getOrInsertComputed(view, () => new Map())
    .getOrInsertComputed(id, () => {
      const times = view
        .servicesOfStack(stack)
        .flatMap((service) => view.recordsOfService(service.id))
        .filter((task) => task.updatedAt >= startedAt && endedWithNode(task))
        .map(({ updatedAt }) => updatedAt);
      return times.length > 0 ? maxOf(times, 0) : undefined;
    });
}

/** Whether the stack may still be recovering from a node's outage at this time. */
export function isRecovering(view: StoreView, deployment: Deployment, at: Millis): boolean {
  return at < (lastNodeOutage(view, deployment) ?? -Infinity) + RECOVERY_MS;
}

const isFailing = (task: TaskRecord): boolean => hasFailed(task) || isNeverHealthy(task);

const runTimeOf = ({ runningSince, updatedAt }: TaskRecord): Millis =>
  runningSince && updatedAt - runningSince;

/** The service's last crash, unless a task has run clearly longer since. */
export function ongoingCrash(view: StoreView, service: Service | undefined, now: Millis): Crash | undefined {
  const tasks = service && !isJob(service) ? currentTasks(view, service).sort(byAge) : [];
  const crashed = tasks.findLast(isFailing);
  if (!crashed) return undefined;
  const ranFor = runTimeOf(crashed);
  const hasRecovered = tasks.some(
    (task) =>
      task.state === TaskState.TASK_STATE_COMPLETE ||
      (acceptsTraffic(task) && now - task.runningSince > 2 * ranFor + TOLERANCE_MS),
  );
  return hasRecovered ? undefined : { code: errorCodeOf(crashed), exitCode: crashed.exitCode, ranFor };
}

/** Whether a task has crashed as the service did before the deployment, so that a rollback would gain nothing. */
export function failsAsBefore(
  { step, rollout, ready }: { step: DeploymentStep; rollout: Rollout | undefined; ready: ReadyTasks },
  cause: VerdictCause | undefined,
): boolean {
  const { earlierCrash } = step;
  const isOldServing = rollout?.hasChecks && ready.old.length > 0;
  const task = cause?.task;
  if (!earlierCrash || !task || !isFailing(task) || isOldServing) return false;
  const isSame =
    errorCodeOf(task) === earlierCrash.code &&
    (isNeverHealthy(task) || task.exitCode === earlierCrash.exitCode);
  return isSame && 2 * runTimeOf(task) + TOLERANCE_MS >= earlierCrash.ranFor;
}

/**
 * Whether the service's version from before this deployment never passed its probation. If so, its errors are not a valid
 * baseline.
 */
export function wasUnproven(view: StoreView, { stack, number }: Deployment, serviceName: string): boolean {
  const last = deploymentsOf(view, stack)
    .filter((each) => each.number < number)
    .flatMap(({ steps, immediate }) =>
      steps.map((step) => ({ ...step, hasPassed: step.state === "done" && !immediate })),
    )
    .findLast(({ service, state }) => service === serviceName && state !== "skipped" && state !== "undone");
  return last !== undefined && !last.hasPassed && last.wasOnProbation;
}
