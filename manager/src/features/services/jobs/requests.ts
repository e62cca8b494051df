import { CreelError, conflict, invalid } from "@creel/shared";
import { policyOf } from "@creel/shared/policy";
import { hasSchedule, isDormantJob } from "@creel/shared/schedule";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import { openRun, resultOfTasks, setJobStatus, withEndedRun, withNewRun } from "./runs.ts";
import { withSchedule } from "./schedules.ts";

/** Begins a run of a job. The id of the reply is the run's iteration. */
export function runJob(id: string, { view, clock }: RequestContext): Proposal {
  const job = view.service(id);
  if (!job) throw new CreelError("no_such_service", { id });
  const { name } = job.spec;
  if (!job.jobStatus) throw invalid(`service ${name} is not a job`);
  const now = clock.now();
  const { schedule } = policyOf(job.spec);
  if (!schedule && hasSchedule(job.spec)) throw invalid(`job ${name} has an invalid label creel.schedule`);
  let status = schedule ? withSchedule(job.jobStatus, schedule, now) : job.jobStatus;
  if (isDormantJob(job)) status = { ...status, schedule: undefined, restingIteration: status.iteration };
  else if (!schedule || openRun(status)) {
    const end = resultOfTasks(view, job, now);
    if (!end) throw conflict(`job ${name} is running: wait until it has finished`);
    if (schedule) status = withEndedRun(status, end.result, end.message, now);
  }
  status = withNewRun(status, 0, now);
  return { actions: [setJobStatus(job, status)], id: String(status.iteration), warnings: [] };
}

/** Pauses or resumes a job's schedule. Runs missed during the pause are not caught up. */
export function pauseJob(
  { id, paused }: { id: string; paused: boolean },
  { view, clock }: RequestContext,
): Proposal {
  const job = view.service(id);
  if (!job) throw new CreelError("no_such_service", { id });
  const schedule = job.jobStatus && policyOf(job.spec).schedule;
  if (!job.jobStatus || !schedule) throw invalid(`service ${job.spec?.name} is not a job with a schedule`);
  const status = withSchedule(job.jobStatus, schedule, clock.now());
  const before = status.schedule!;
  const handledUntil = before.paused ? clock.now() : before.handledUntil;
  const next = { ...status, schedule: { ...before, handledUntil, paused: paused || undefined } };
  return { actions: [setJobStatus(job, next)], id, warnings: [] };
}
