import { type Millis, maxOf } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasFailed, isJob, isLive, isUpdating, type TaskRecord } from "../store/mod.ts";
import { STARTED_MS } from "./progress.ts";

/** How long a service may be without progress: by default, while an image is fetched, and while a job runs. */
const PROGRESS_TIMEOUT_MS = { default: 5 * 60_000, preparing: 30 * 60_000, job: 6 * 3_600_000 };

/** When one of the tasks last got a step further. A task that fails and is replaced does not count. */
export function lastProgress(tasks: TaskRecord[], since: Millis): Millis {
  const first = tasks.filter(({ madeBy }) => madeBy?.kind !== CauseKind.CAUSE_RESTART);
  return maxOf(
    first.map((task) => (hasFailed(task) ? task.createdAt : task.updatedAt)),
    since,
  );
}

/** How long a service may be without progress. `timeoutMs`: 0 for the default, less for no limit. */
export function progressTimeoutOf(service: Service, tasks: TaskRecord[], timeoutMs: number): number {
  if (timeoutMs < 0) return Number.POSITIVE_INFINITY;
  const { update, task } = service.spec ?? {};
  const isIn = (state: TaskState) => tasks.some((each) => isLive(each) && each.state === state);
  const byDefault = Math.max(
    PROGRESS_TIMEOUT_MS.default + (task?.container?.healthcheck?.startPeriodNanos ?? 0) / 1e6,
    isIn(TaskState.TASK_STATE_PREPARING) ? PROGRESS_TIMEOUT_MS.preparing : 0,
    isJob(service) && isIn(TaskState.TASK_STATE_RUNNING) ? PROGRESS_TIMEOUT_MS.job : 0,
  );
  const pauses = isUpdating(service) ? (update?.delay ?? 0) + (update?.monitor || STARTED_MS) : 0;
  return (timeoutMs || byDefault) + pauses;
}
