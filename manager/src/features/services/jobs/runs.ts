// The record of a job's runs.
import type { Millis } from "@creel/shared";
import type { JobResult } from "@creel/shared/api/jobs";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { JobRun, type JobStatus, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { resultOfRun } from "../../../orchestration/loops/jobs/run.ts";
import { KEPT_RUNS } from "../../../orchestration/loops/restart-policy.ts";
import type { StoreView, TaskRecord } from "../../../state/store/mod.ts";
import { stopText, terminationText } from "../../../state/task-texts.ts";

/** The run in progress, if any. */
export function openRun(status: JobStatus): JobRun | undefined {
  return status.schedule?.runs.find(({ endedAt }) => endedAt === 0);
}

/** The status with one more run. `scheduledAt` is 0 for one that a user starts. */
export function withNewRun(status: JobStatus, scheduledAt: Millis, now: Millis): JobStatus {
  const iteration = status.iteration + 1;
  const run = JobRun.fromPartial({ iteration, scheduledAt, startedAt: now, result: "running" });
  return withRun({ ...status, iteration, lastExecution: now }, run);
}

/** Records the result of the run in progress. */
export function withEndedRun(status: JobStatus, result: JobResult, message: string, now: Millis): JobStatus {
  const open = openRun(status)!;
  return withRun(status, { ...open, endedAt: now, result, message }, open);
}

/** Records a skipped or missed run. Consecutive entries with the same result collapse into the last. */
export function withSkippedRun(
  status: JobStatus,
  { result, message, scheduledAt }: { result: JobResult; message: string; scheduledAt: Millis },
  now: Millis,
): JobStatus {
  const last = status.schedule?.runs.findLast(({ endedAt }) => endedAt > 0);
  const run = { iteration: 0, scheduledAt, startedAt: now, endedAt: now, result, message };
  return withRun(status, run, last?.result === result ? last : undefined);
}

function withRun(status: JobStatus, run: JobRun, replaced?: JobRun): JobStatus {
  if (!status.schedule) return status;
  const all = [...status.schedule.runs.filter((each) => each !== replaced), run];
  const runs = [...all.filter(({ endedAt }) => endedAt > 0), ...all.filter(({ endedAt }) => endedAt === 0)];
  return { ...status, schedule: { ...status.schedule, runs: runs.slice(-KEPT_RUNS) } };
}

/** Derives the current run's result from its tasks. Undefined while it is in progress. */
export function resultOfTasks(
  view: StoreView,
  job: Service,
  now: Millis,
): { result: JobResult; message: string; at: Millis } | undefined {
  const end = resultOfRun(view, job, now);
  if (!end) return undefined;
  const at = end.tasks.reduce((time, task) => Math.max(time, task.statusAt), job.jobStatus!.lastExecution);
  if (end.failed) return { result: "failed", message: failureOf(view, end.failed), at };
  if (end.tasks.length > 0) return { result: "succeeded", message: "", at };
  return job.spec.mode?.$case === "globalJob"
    ? { result: "failed", message: "no node can run it", at }
    : { result: "skipped", message: "it is scaled to 0", at };
}

function failureOf(view: StoreView, task: TaskRecord): string {
  const cause = task.stoppedBy ? stopText(view, task.stoppedBy) : "";
  return `its task ${terminationText(view, task)}${cause && `: ${cause}`}`;
}

/** The action that gives the job this status, unless the job has changed. */
export function setJobStatus(job: Service, status: JobStatus): Action {
  return {
    kind: { $case: "setJobStatus", value: { serviceId: job.id, ifVersion: job.meta?.version ?? 0, status } },
  };
}
