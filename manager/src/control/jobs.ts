import { CreelError, type Millis } from "@creel/shared";
import { checkTimes } from "@creel/shared/cron";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasSchedule, isScheduled, scheduleOf } from "@creel/shared/schedule";
import { openRun, resultOfTasks, setJobStatus, withEndedRun, withNewRun } from "../loops/schedules/runs.ts";
import { validScheduleOf, withSchedule } from "../loops/schedules/schedules.ts";
import type { Proposal, RequestContext } from "./proposal.ts";
import { invalid } from "./validation.ts";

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

/** Refuses wrong labels of a schedule. A service that is no job keeps one that an earlier release has accepted. */
export function checkSchedule(spec: ServiceSpec, existing: ServiceSpec | undefined, now: Millis): void {
  const hasLabel = (each?: ServiceSpec) => isScheduled(each?.labels, each?.task?.container?.labels);
  if (hasSchedule(spec)) checkTimes("creel.schedule", scheduleOf(spec)!, now);
  else if (hasLabel(spec) && !hasLabel(existing))
    throw invalid(
      `service ${spec.name} has the label creel.schedule, but is no job: use --mode replicated-job`,
    );
}
