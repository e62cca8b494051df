import type { Service, ServiceSpec, TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import { policyOf } from "../policy/policy.ts";
import { hasJobMode } from "../policy/spec.ts";
import { isSameTask } from "./spec-differences.ts";

/** Whether the service is a job that runs on a schedule instead of on deployment. With an invalid schedule, it never runs. */
export function hasSchedule(spec: ServiceSpec | undefined): boolean {
  return spec !== undefined && hasJobMode(spec) && policyOf(spec).wantsSchedule;
}

/** Whether the job's schedule was removed, with no other change or run since. Removing a schedule must not trigger a run. */
export function isDormantJob({ spec, previousSpec, jobStatus }: Service): boolean {
  if (!jobStatus || hasSchedule(spec)) return false;
  if (jobStatus.restingIteration !== undefined) return jobStatus.restingIteration === jobStatus.iteration;
  if (jobStatus.schedule) return jobStatus.schedule.runs.every(({ endedAt }) => endedAt > 0);
  // the schedule was a container label, so removing it changed the task spec and started a new iteration
  const unlabelled = ({ task }: ServiceSpec): TaskSpec => ({
    ...task,
    container: { ...task.container, labels: {} },
  });
  return (
    !!previousSpec && hasSchedule(previousSpec) && isSameTask(unlabelled(spec), unlabelled(previousSpec))
  );
}
