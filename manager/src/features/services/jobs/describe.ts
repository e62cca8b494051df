import type { Millis, WhyCause } from "@creel/shared";
import type { Job, JobRun } from "@creel/shared/api/jobs";
import { nextTime, timeText } from "@creel/shared/cron";
import type { Service, JobRun as StoredRun } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { hasSchedule, isDormantJob } from "@creel/shared/schedule";
import { newCause } from "../../../diagnostics/causes/format.ts";
import { isJob, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { resultOfTasks } from "./runs.ts";
import { isSuspended } from "./schedules.ts";

/** All jobs with their last runs, by name. */
export function describeJobs(view: StoreView, now: Millis): Job[] {
  const jobs = view.services().filter(isJob);
  return jobs.map((job) => describeJob(view, job, now)).sort((a, b) => (a.Name < b.Name ? -1 : 1));
}

/** A job with its recent runs. Unscheduled jobs have only their current run. */
export function describeJob(view: StoreView, job: Service, now: Millis): Job {
  const { schedule } = policyOf(job.spec);
  const status = job.jobStatus!;
  const Paused = schedule !== undefined && isSuspended(view, status);
  const next = schedule && !Paused ? nextTime(schedule, status.schedule?.handledUntil ?? now) : undefined;
  let runs = status.schedule?.runs ?? [];
  if (!hasSchedule(job.spec)) runs = isDormantJob(job) ? [] : [currentRun(view, job, now)];
  return {
    ID: job.id,
    Name: job.spec.name,
    Stack: stackOf(job) ?? "",
    Schedule: schedule?.pattern ?? "",
    TimeZone: schedule?.timeZone ?? "",
    ...(next !== undefined && { NextRun: timeText(next) }),
    ...(Paused && { Paused }),
    Runs: runs.map(toRun).reverse(),
  };
}

/** Why the last run of a job with a schedule has not succeeded. */
export function scheduleCauses(job: Service): WhyCause[] {
  if (!hasSchedule(job.spec)) return [];
  if (!policyOf(job.spec).schedule)
    return [newCause("job-failed", 0, "it never runs: its label creel.schedule is invalid")];
  const last = job.jobStatus?.schedule?.runs.findLast(({ endedAt }) => endedAt > 0);
  if (!last || last.result === "succeeded") return [];
  const verb = last.result === "failed" || last.result === "timed out" ? last.result : `was ${last.result}`;
  return [newCause("job-failed", last.endedAt, `its last run ${verb}: ${last.message}`)];
}

function currentRun(view: StoreView, job: Service, now: Millis): StoredRun {
  const { iteration, lastExecution } = job.jobStatus!;
  const { result = "running", message = "", at = 0 } = resultOfTasks(view, job, now) ?? {};
  return { iteration, scheduledAt: 0, startedAt: lastExecution, endedAt: at, result, message };
}

function toRun(run: StoredRun): JobRun {
  return {
    Iteration: run.iteration,
    ...(run.scheduledAt > 0 && { ScheduledAt: timeText(run.scheduledAt) }),
    StartedAt: timeText(run.startedAt),
    ...(run.endedAt > 0 && { EndedAt: timeText(run.endedAt) }),
    Result: run.result,
    Message: run.message,
  };
}
