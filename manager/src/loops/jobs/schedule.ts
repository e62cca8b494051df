import { nextTime } from "@creel/shared/cron";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Schedule, scheduleOf } from "@creel/shared/schedule";

/** The job's schedule; undefined also for wrong labels, which an earlier release has stored without a check. */
export function validScheduleOf(job: Service): Schedule | undefined {
  try {
    const schedule = scheduleOf(job.spec);
    if (schedule) nextTime(schedule, job.meta?.updatedAt ?? 0);
    return schedule;
  } catch {
    // releases without schedules have accepted any labels
    return undefined;
  }
}
