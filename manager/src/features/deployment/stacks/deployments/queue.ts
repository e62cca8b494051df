import type { Deployment, DeploymentWait, StackChange } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import { mayStillBeRunning } from "../../../../orchestration/loops/jobs/run.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { killCommand, runningJobs } from "../running-jobs.ts";

/** Whether the deployment cancels the earlier ones instead of waiting for them. */
export function preemptsQueue({ immediate, rollbackTo }: Deployment): boolean {
  return immediate === true || rollbackTo > 0;
}

/** Why a queued deployment with these changes cannot start yet, if at all. */
export function waitOf(
  view: StoreView,
  { stack, number }: Deployment,
  changes: StackChange[],
): DeploymentWait | undefined {
  const earlier = deploymentsOf(view, stack).filter((each) => each.number < number);
  const ahead = earlier.find((each) => !hasEnded(each) && !each.cancellation);
  const job = runningJobs(view, stack).find(
    ({ name, startedBy }) =>
      startedBy === ahead?.number || changes.some((each) => each.kind === "service" && each.name === name),
  );
  const goFirst = "To skip the queue: creel up --now";
  if (job) {
    const text = `job ${job.name} of deployment ${job.startedBy} is still running. To kill it: ${killCommand(stack, job)}. ${goFirst}`;
    return { deployment: job.startedBy, text };
  }
  if (ahead) {
    const text = `deployment ${ahead.number}${ahead.author && ` by ${ahead.author}`} is in progress. To cancel it: creel stack cancel ${stack} ${ahead.number}. ${goFirst}`;
    return { deployment: ahead.number, text };
  }
  const isStopping = (id: string): boolean =>
    view.recordsOfService(id).some((task) => mayStillBeRunning(view, task));
  const killer = earlier.find(({ killedJobs }) => killedJobs.some(isStopping));
  if (!killer) return undefined;
  const text = `a job of deployment ${killer.number} is stopping, for at most its grace period`;
  return { deployment: killer.number, text };
}
