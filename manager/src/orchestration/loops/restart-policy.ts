import { backoff, type Millis } from "@creel/shared";
import {
  CauseKind,
  type RestartPolicy,
  type Service,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { restartConditionOf } from "@creel/shared/stack";
import { hasListened } from "../../state/serving/ports.ts";
import { hasFailed, type TaskRecord } from "../../state/store/mod.ts";

const DEFAULT_DELAY = 5_000;
/** A task that fails within this time after its start has failed at startup. */
export const STARTUP_PERIOD = 10_000;
const MAX_BACKOFF = 60_000;
const MIN_BACKOFF = 1_000;
const MAX_HISTORY = 100;
/** A queue worker that exits sooner never started working. Laravel's notices `queue:restart` after its first 3 s sleep. */
const MIN_WORKER_LIFE = 2_000;
/** The exit code of Laravel's `queue:work` when it has reached `--memory`. */
const LARAVEL_MEMORY_EXIT = 12;
/** The number of runs of a scheduled job whose results and tasks are retained. */
export const KEPT_RUNS = 10;

/** Whether tasks are never replaced: a scheduled job is retried only if its restart policy sets `maxAttempts`. */
export function runsOnce({ spec }: Service): boolean {
  return hasSchedule(spec) && !spec?.task?.restart?.maxAttempts;
}

/** Whether the restart policy allows replacing a finished task. `slot`: all tasks of the slot, oldest first. */
export function mayRestart(
  service: Service,
  slot: readonly TaskRecord[],
  ended: TaskRecord,
  now: Millis,
): boolean {
  const policy = service.spec?.task?.restart;
  const condition = restartConditionOf(service.spec);
  if (condition === "none" || runsOnce(service)) return false;
  if (wasStopped(ended) || (mayHaveStaleFiles(slot, ended) && !hasListened(service, ended))) return true;
  if (condition === "on-failure" && ended.state === TaskState.TASK_STATE_COMPLETE) return false;
  const max = policy?.maxAttempts ?? 0;
  if (max === 0) return true;
  const since = policy?.window ? now - policy.window : 0;
  const exits = slot.filter(
    (t) =>
      t.specVersion === ended.specVersion &&
      t.group.jobIteration === ended.group.jobIteration &&
      exitedOnItsOwn(t) &&
      t.updatedAt >= since,
  );
  return Math.max(exits.length, policy?.window ? 0 : restartsBefore(ended) + 1) <= max;
}

/** Whether the slot stays empty: its last task has the current spec and has exited, and may not be replaced. */
export function hasExitedForGood(service: Service, slot: TaskRecord[], now: Millis): boolean {
  const last = slot.at(-1);
  if (last?.desiredState !== TaskState.TASK_STATE_SHUTDOWN) return false;
  const isCurrent = last.specVersion === service.specVersion && last.updatedAt >= (service.startedAt ?? 0);
  return isCurrent && exitedOnItsOwn(last) && !mayRestart(service, slot, last, now);
}

/**
 * Whether a reused container that once ran well exited right after a restart. A fresh container must be tried before giving up.
 */
function mayHaveStaleFiles(slot: readonly TaskRecord[], ended: TaskRecord): boolean {
  const runs = slot.filter(({ containerId }) => containerId !== "" && containerId === ended.containerId);
  return endedWithin(ended, STARTUP_PERIOD) && runs.some((task) => !endedWithin(task, STARTUP_PERIOD));
}

/** Number of consecutive restarts before this task, including tasks that are no longer in the history. */
export function restartsBefore({ madeBy }: TaskRecord): number {
  return madeBy?.kind === CauseKind.CAUSE_RESTART ? madeBy.count : 0;
}

/** Whether Creel or a machine shutdown stopped the task. The restart policy applies only to a process's own exits. */
export function wasStopped(task: TaskRecord): boolean {
  return task.state === TaskState.TASK_STATE_SHUTDOWN;
}

/** Whether the task ended without being stopped. */
export function exitedOnItsOwn(task: TaskRecord): boolean {
  return hasFailed(task) || task.state === TaskState.TASK_STATE_COMPLETE;
}

/**
 * Whether a queue worker exited deliberately in order to be restarted, as after a job limit. That is not a failure of its
 * version.
 */
export function isRecycled({ spec }: Service, task: TaskRecord): boolean {
  if (!exitedOnItsOwn(task) || endedWithin(task, MIN_WORKER_LIFE) || restartConditionOf(spec) !== "any")
    return false;
  const { role } = policyOf(spec);
  if (role.kind === "server" && !role.isGuess) return false;
  if (task.state === TaskState.TASK_STATE_COMPLETE) return true;
  const { command, args } = spec.task.container;
  return (
    task.exitCode === LARAVEL_MEMORY_EXIT && [...command, ...args].some((word) => word.includes("queue:work"))
  );
}

/**
 * The `backoff` of the task that replaces this one: 0 if it need not wait, otherwise 1 plus the number of consecutive
 * failures at startup. It does not depend on the length of the task history.
 */
export function backoffAfter(service: Service, ended: TaskRecord): number {
  if (ended.specVersion !== service.specVersion || !exitedOnItsOwn(ended)) return 0;
  if (!failedAtStartup(ended)) return 1;
  const before = ended.madeBy?.kind === CauseKind.CAUSE_RESTART ? ended.madeBy.backoff : 0;
  return Math.max(before, 1) + 1;
}

/** How long a task waits before it starts: the policy's delay, doubled after each further consecutive failure. */
export function restartDelay(service: Service, { madeBy }: TaskRecord): Millis {
  if (madeBy?.kind !== CauseKind.CAUSE_RESTART || madeBy.backoff === 0) return 0;
  const delay = policyDelay(service.spec?.task?.restart);
  const failures = madeBy.backoff - 1;
  return failures < 2 ? delay : Math.max(delay, backoff(Math.max(delay, MIN_BACKOFF), MAX_BACKOFF, failures));
}

export function failedAtStartup(task: TaskRecord): boolean {
  return hasFailed(task) && endedWithin(task, STARTUP_PERIOD);
}

/** Whether the finished task never ran, or ran for less than `period`. */
export function endedWithin(task: TaskRecord, period: Millis): boolean {
  return task.runningSince === 0 || task.updatedAt - task.runningSince < period;
}

/** Number of finished tasks per slot that the policy needs to evaluate. */
export function historyNeeded(service: Service): number {
  const max = service.spec?.task?.restart?.maxAttempts ?? 0;
  if (hasSchedule(service.spec)) return Math.min(KEPT_RUNS * (max + 1), MAX_HISTORY);
  return max === 0 ? 0 : Math.min(max + 1, MAX_HISTORY);
}

function policyDelay(policy: RestartPolicy | undefined): Millis {
  return policy && (policy.delaySet || policy.delay > 0) ? policy.delay : DEFAULT_DELAY;
}

/** A task that is being stopped delays its replacement at most for its grace period plus this time. */
const STOP_TIMEOUT = 60_000;
const DEFAULT_GRACE = 10_000;

/** When the replacement of a task that is being stopped no longer waits for it. */
export function stopDeadline({ updatedAt, spec }: TaskRecord): Millis {
  return updatedAt + (spec.container?.stopGracePeriod || DEFAULT_GRACE) + STOP_TIMEOUT;
}
