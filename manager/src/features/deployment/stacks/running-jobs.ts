// A deployment's job may be a database migration, so it is killed only on a user's request.

import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, deploymentsOf } from "@creel/shared/kinds/deployment";
import { contextIn, policyOf } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { mayStillBeRunning } from "../../../orchestration/loops/jobs/run.ts";
import { isJob, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";

/** A job with a task that is starting or running on a node. */
export interface RunningJob {
  service: Service;
  name: string;
  /** The number of the deployment that has started it. */
  startedBy: number;
}

/** The stack's running unscheduled jobs. Jobs that may really be servers count only while their deployment waits for them. */
export function runningJobs(view: StoreView, stack: string): RunningJob[] {
  return view.servicesOfStack(stack).flatMap((service) => {
    if (!isJob(service) || hasSchedule(service.spec)) return [];
    const isRunning = (task: TaskRecord): boolean =>
      task.desiredState === TaskState.TASK_STATE_RUNNING && mayStillBeRunning(view, task);
    if (!view.recordsOfService(service.id).some(isRunning)) return [];
    const { name } = service.spec;
    const stepIn = ({ steps }: Deployment) =>
      steps.find((step) => step.service === name && step.attempts > 0);
    const starter = deploymentsOf(view, stack).findLast(stepIn);
    if (!starter) return [];
    const { services } = contentOf(view, starter.content);
    const mayBeServer = policyOf(service.spec, contextIn(services, name)).role.isGuess;
    const isAwaited = starter.state === "running" && stepIn(starter)?.state !== "done";
    return mayBeServer && !isAwaited ? [] : [{ service, name, startedBy: starter.number }];
  });
}

/** The command that kills the job. */
export const killCommand = (stack: string, { startedBy }: RunningJob): string =>
  `creel stack cancel --kill-jobs ${stack} ${startedBy}`;

/**
 * If any job is running, drops all jobs from a deployment that skips the queue, since they may depend on it. Returns warnings.
 */
export function leaveOutJobs(view: StoreView, deployment: Deployment, content: StackContent): string[] {
  const running = runningJobs(view, deployment.stack);
  if (running.length === 0) return [];
  const names = running.map(({ name }) => name);
  const jobs = content.services.filter((each) => isJob(each) && !hasSchedule(each.spec));
  deployment.untouched = [
    ...new Set([...deployment.untouched, ...names, ...jobs.map(({ spec }) => spec.name)]),
  ];
  deployment.remove = deployment.remove.filter((name) => !names.includes(name));
  return running.map(
    (job) =>
      `WARNING: job ${job.name} is still running, so this deployment runs no jobs. To kill it: ${killCommand(deployment.stack, job)}`,
  );
}
