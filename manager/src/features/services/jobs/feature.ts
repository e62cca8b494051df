import { checkCronSchedule } from "@creel/shared/cron";
import { policyOf } from "@creel/shared/policy";
import type { ManagerFeature } from "../../../feature.ts";
import { isJob } from "../../../state/store/mod.ts";
import { describeJobs, scheduleCauses } from "./describe.ts";
import { pauseJob, runJob } from "./requests.ts";
import { schedules } from "./schedules.ts";
import { jobProblem, jobState } from "./status.ts";

/** Runs of jobs, by a schedule or a command. */
export const jobs = {
  requests: {
    runJob: { propose: runJob, retries: true },
    pauseJob: { propose: pauseJob },
  },
  checkService(spec, _existing, { clock }) {
    const { schedule } = policyOf(spec);
    // a valid expression may name only past years
    if (schedule) checkCronSchedule("the label creel.schedule", schedule, clock.now());
    return [];
  },
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "schedules", run: schedules() }]),
  serviceCauses: (_, service) => scheduleCauses(service),
  assess: (facts, service, verdict) =>
    isJob(service) ? { problem: jobProblem(facts, service, verdict), state: jobState } : undefined,
  serve: ({ replica, clock }) => ({
    list: async () => describeJobs(await replica.linearizableView(), clock.now()),
  }),
} satisfies ManagerFeature;
