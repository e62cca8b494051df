import { conflict, invalid } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Deployment, DeploymentStep, PromoteCanary } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { isHolding, openCanary, takesShare } from "@creel/shared/kinds/canary";
import { DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import { CHANGED_MANUALLY, isChangedManually } from "../manual-changes.ts";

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
  const store = (changes: Partial<Deployment>): Action =>
    write([DEPLOYMENTS.put({ ...deployment, ...changes }, deployment.meta.version)]);
  if (percent !== undefined) {
    checkPercent(percent);
    return {
      actions: [store({ canary: { ...deployment.canary, percent } })],
      id: deployment.id,
      warnings: [],
    };
  }
  const changed = deployment.steps.find(
    ({ awaitsPromotion, service }) => awaitsPromotion && isChangedManually(view, deployment, service),
  );
  if (changed) throw conflict(`service ${changed.service} ${CHANGED_MANUALLY}`);

  // The rest is an update that begins now: the canary's earlier crashes and its age do not count against it.
  const now = clock.now();
  const isServing = ({ service, state }: DeploymentStep) =>
    state === "running" && takesShare(deployment, service);
  const steps = deployment.steps.map((step) => ({
    ...step,
    awaitsPromotion: undefined,
    appliedAt: isServing(step) && isHolding(deployment) ? now : step.appliedAt,
  }));
  const restarts = deployment.steps.filter(isServing).flatMap((step): Action[] => {
    const service = view.serviceByName(step.service);
    if (service?.updateStatus?.state !== "updating") return [];
    const status = { ...service.updateStatus, startedAt: now };
    const value = { serviceId: service.id, status, ifVersion: service.meta?.version };
    return [{ kind: { $case: "setUpdateStatus", value } }];
  });
  const canary = { ...deployment.canary, promotedAt: now, promotedBy: author };
  return {
    actions: [store({ canary, steps, probationUntil: 0 }), ...restarts],
    id: deployment.id,
    warnings: [],
  };
}
