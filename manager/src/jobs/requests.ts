import { CreelError } from "@creel/shared";
import { hasSchedule } from "@creel/shared/schedule";
import type { Proposal, RequestContext } from "../control/proposal.ts";
import { invalid } from "../control/validation.ts";
import { validScheduleOf } from "../loops/jobs/schedule.ts";
import { openRun, resultOfTasks, setJobStatus, withEndedRun, withNewRun } from "./runs.ts";
import { withSchedule } from "./schedules.ts";

/** Begins a run of a job. The id of the reply is the run's iteration. */
export function runJob(id: string, { view, clock }: RequestContext): Proposal {
  const job = view.service(id);
  if (!job) throw new CreelError("no_such_service", { id });
  const { name } = job.spec!;
  if (!job.jobStatus) throw invalid(`service ${name} is not a job`);
  const now = clock.now();
  const schedule = validScheduleOf(job);
  if (!schedule && hasSchedule(job.spec)) throw invalid(`job ${name} has a wrong label creel.schedule`);
  let status = schedule ? withSchedule(job.jobStatus, schedule, now) : job.jobStatus;
  if (!schedule || openRun(status)) {
    const end = resultOfTasks(view, job, now);
    if (!end)
      throw new CreelError("conflict", { message: `job ${name} is running: wait until it has ended` });
    if (schedule) status = withEndedRun(status, end.result, end.message, now);
  }
  status = withNewRun(status, 0, now);
  return { actions: [setJobStatus(job, status)], id: String(status.iteration), warnings: [] };
}
