import { CreelError, conflict } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { CancelDeployments, Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { DEPLOYMENTS, deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import { killCommand, runningJobs } from "./running-jobs.ts";

/** Marks deployments as cancelled, and their jobs as killed. The loop does the rest. */
export function cancelDeployments(
  { stack, number, author, killJobs }: CancelDeployments,
  { view }: RequestContext,
): Proposal {
  const chosen = deploymentsOf(view, stack).filter((each) => number === 0 || each.number === number);
  if (chosen.length === 0)
    throw new CreelError("no_such_deployment", {
      stack,
      which: number > 0 ? `deployment ${number}` : "deployment",
    });
  const jobs = runningJobs(view, stack).filter(({ startedBy }) => number === 0 || startedBy === number);
  const warnings = jobs.map((job) =>
    killJobs
      ? `job ${job.name} is stopped and removed; the next deployment runs it again`
      : `job ${job.name} keeps running. To kill it: ${killCommand(stack, job)}`,
  );
  const writes = chosen.flatMap((deployment) => {
    const killed = jobs.filter(({ startedBy }) => killJobs && startedBy === deployment.number);
    if (hasEnded(deployment) && killed.length === 0) return [];
    const killedJobs = [...deployment.killedJobs, ...killed.map(({ service }) => service.id)];
    return [cancel({ ...deployment, killedJobs }, `it was cancelled${author && ` by ${author}`}`)];
  });
  if (writes.length > 0) return { actions: [write(writes)], id: stack, warnings };
  const what =
    number > 0
      ? `deployment ${number} of stack ${stack} has already finished`
      : `no deployment of stack ${stack} is in progress`;
  throw conflict([what, ...warnings].join("; "));
}

/** Stores the deployment as cancelled, unless it has ended or been cancelled already. */
export function cancel(deployment: Deployment, reason: string): ObjectWrite {
  const cancellation = deployment.cancellation ?? (hasEnded(deployment) ? undefined : reason);
  return DEPLOYMENTS.put({ ...deployment, cancellation }, deployment.meta?.version);
}
