import { conflict, invalid } from "@creel/shared";
import type { PromoteCanary } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { openCanary } from "@creel/shared/kinds/canary";
import { DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";

export function checkPercent(percent: number): void {
  if (!(percent >= 0 && percent <= 100)) throw invalid("a canary's share must be between 0% and 100%");
}

/** Stores a canary's new share, or its promotion. The loop does the rest. */
export function promoteCanary(
  { stack, author, number, percent }: PromoteCanary,
  { view, clock }: RequestContext,
): Proposal {
  const deployment = deploymentsOf(view, stack).find(openCanary);
  if (!deployment?.canary) throw conflict(`stack ${stack} has no canary: see creel stack history ${stack}`);
  if (number > 0 && number !== deployment.number)
    throw conflict(`the canary of stack ${stack} is deployment ${deployment.number}, not ${number}`);
  if (percent !== undefined) checkPercent(percent);
  const change = percent === undefined ? { promotedAt: clock.now(), promotedBy: author } : { percent };
  const next = { ...deployment, canary: { ...deployment.canary, ...change } };
  return {
    actions: [write([DEPLOYMENTS.put(next, deployment.meta.version)])],
    id: deployment.id,
    warnings: [],
  };
}
