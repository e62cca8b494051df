import { type Millis, maxOf } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { startWaits } from "../../orchestration/loops/readiness/start-waits.ts";
import {
  hasFailed,
  isJob,
  isLive,
  isUpdating,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { type Progress, STARTED_MS } from "./progress.ts";

/** How long a service may be without progress: by default, while an image is fetched, and while a job runs. */
export const PROGRESS_TIMEOUT_MS = { default: 5 * 60_000, preparing: 30 * 60_000, job: 6 * 3_600_000 };

/** A task gets its grace period for each of these: its open requests, its pre_stop hooks, and its stop signal. */
const GRACE_PERIODS = 3;

/**
 * The last time any task made progress. Replacing a failed task is not progress. A stopping task counts as progressing
 * throughout its grace period (it may be finishing a long job), and so does a task that still has time to open its port.
 */
export function lastProgress(
  view: StoreView,
  service: Service,
  { tasks, stopping }: Progress,
  since: Millis,
  now: Millis,
): Millis {
  const stopped = view
    .recordsOfService(service.id)
    .filter(
      ({ state, specVersion }) =>
        state === TaskState.TASK_STATE_SHUTDOWN && specVersion !== service.specVersion,
    );
  const endOfGrace = ({ updatedAt, spec }: TaskRecord): Millis =>
    updatedAt + GRACE_PERIODS * (spec.container?.stopGracePeriod ?? 0);
  const firstAttempts = tasks.filter(({ madeBy }) => madeBy?.kind !== CauseKind.CAUSE_RESTART);
  return maxOf(
    [
      ...firstAttempts.map((task) => (hasFailed(task) ? task.createdAt : task.updatedAt)),
      ...stopping.map((task) => Math.min(now, endOfGrace(task))),
      ...startWaits(view, service).map(({ kind, until }) => (kind === "port" ? Math.min(now, until) : 0)),
      ...stopped.map(({ updatedAt }) => updatedAt),
      service.updateStatus?.completedAt ?? 0,
    ],
    since,
  );
}

/** How long a service may go without progress. `timeoutMs`: 0 for the default, negative for no limit. */
export function progressTimeoutOf(service: Service, tasks: TaskRecord[], timeoutMs: number): number {
  if (timeoutMs < 0) return Number.POSITIVE_INFINITY;
  const { update, task } = service.spec ?? {};
  const hasTaskInState = (state: TaskState) => tasks.some((each) => isLive(each) && each.state === state);
  const byDefault = Math.max(
    PROGRESS_TIMEOUT_MS.default + (task?.container?.healthcheck?.startPeriodNanos ?? 0) / 1e6,
    hasTaskInState(TaskState.TASK_STATE_PREPARING) ? PROGRESS_TIMEOUT_MS.preparing : 0,
    isJob(service) && hasTaskInState(TaskState.TASK_STATE_RUNNING) ? PROGRESS_TIMEOUT_MS.job : 0,
  );
  const pauses = isUpdating(service) ? (update?.delay ?? 0) + (update?.monitor || STARTED_MS) : 0;
  return (timeoutMs || byDefault) + pauses;
}
