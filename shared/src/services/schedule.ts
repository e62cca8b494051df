import { isDeepStrictEqual } from "node:util";
import type { Service, ServiceSpec } from "../gen/creel/cluster/v1/objects.ts";
import { policyOf } from "../policy/policy.ts";
import { hasJobMode } from "../policy/spec.ts";

/** Whether it is a job that runs on a schedule, and not when it is deployed. With an invalid schedule, it never runs. */
export function hasSchedule(spec: ServiceSpec | undefined): boolean {
  return spec !== undefined && hasJobMode(spec) && policyOf(spec).wantsSchedule;
}

/** Whether the job has lost its schedule, and has neither changed otherwise nor been run since. That is no reason to run it. */
export function isResting({ spec, previousSpec, jobStatus }: Service): boolean {
  if (!jobStatus || hasSchedule(spec)) return false;
  if (jobStatus.restingIteration !== undefined) return jobStatus.restingIteration === jobStatus.iteration;
  if (jobStatus.schedule) return jobStatus.schedule.runs.every(({ endedAt }) => endedAt > 0);
  // the label was one of its containers, whose change has begun an iteration
  const unlabelled = ({ task }: Partial<ServiceSpec> = {}) => ({
    ...task,
    container: { ...task?.container, labels: {} },
  });
  return hasSchedule(previousSpec) && isDeepStrictEqual(unlabelled(spec), unlabelled(previousSpec));
}
