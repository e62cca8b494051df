import type { Deployment, RollbackChoices, StackChange } from "@creel/shared/api/stacks";
import { toCommit } from "@creel/shared/commit";
import type { Deployment as Stored } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { canaryLinks, toCanary } from "@creel/shared/kinds/canary";
import { contentOf, deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import { ROLLOUTS, SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { toLoss } from "@creel/shared/losses";
import type { ClusterView } from "../backend/backend.ts";
import { fromMillis } from "../http/time.ts";

/** A deployment without its specs and values. */
export function toDeployment(deployment: Stored, view: ClusterView): Deployment {
  const { stack, number, state, steps, canary } = deployment;
  const current =
    state === "queued"
      ? deploymentsOf(view, stack).find(
          (each) => each.number < number && !hasEnded(each) && !each.cancellation,
        )?.number
      : undefined;
  const dependencies = new Map(
    contentOf(view, deployment.content).services.map(({ spec, dependsOn }) => [spec.name, dependsOn]),
  );
  return {
    Stack: stack,
    Number: number,
    Author: deployment.author,
    Commit: toCommit(deployment.commit),
    RollbackTo: deployment.rollbackTo || undefined,
    Skipped: deployment.skippedServices.length > 0 ? deployment.skippedServices : undefined,
    State: state === "preparing" ? "running" : state,
    Behind: current ?? deployment.wait?.deployment,
    Waiting: deployment.wait?.text,
    Cancelled: deployment.cancellation ? true : undefined,
    Now: deployment.immediate,
    Canary: canary && { ...toCanary(deployment, canary), Links: canaryLinks(deployment) },
    CreatedAt: fromMillis(deployment.meta?.createdAt ?? 0),
    EndedAt: deployment.endedAt > 0 ? fromMillis(deployment.endedAt) : undefined,
    ProbationUntil: deployment.probationUntil > 0 ? fromMillis(deployment.probationUntil) : undefined,
    SitesAfterRollback: sitesAfterRollback(deployment, view),
    Changes: toChanges(deployment, view),
    Losses: deployment.losses.length > 0 ? deployment.losses.map(toLoss) : undefined,
    Steps: steps.map((step) => ({
      Service: step.service,
      State: step.state === "applied" ? "due" : step.state,
      Changes: step.changes,
      Ready: step.servingSince > 0 || undefined,
      Unchecked: (step.servingSince > 0 && isUnchecked(deployment, step.service, view)) || undefined,
      DependsOn: dependencies.get(step.service)?.map(({ service }) => service) ?? [],
      Error: step.error || undefined,
      TaskID: step.taskId || undefined,
      MayReturn: (step.state === "undone" && step.mayReturn) || undefined,
      Note: step.note || undefined,
    })),
    Error: deployment.error || undefined,
    Warnings: deployment.warnings,
  };
}

function isUnchecked({ id }: Stored, service: string, view: ClusterView): boolean {
  const rollout = view.of(ROLLOUTS).get(view.serviceByName(service)?.id ?? "");
  return rollout?.deployment === id && rollout.hasChecks && !rollout.hasPassedOnce && !rollout.passed;
}

function sitesAfterRollback(
  { id, stack, undone }: Stored,
  view: ClusterView,
): Deployment["SitesAfterRollback"] {
  const watch = view.of(SITE_WATCHES).get(stack);
  if (!undone || watch?.deployment !== id) return undefined;
  if (!watch.isOver) return "checking";
  return watch.error ? "failing" : "restored";
}

/** Undefined unless the deployment is a rollback. */
export function toRollbackChoices({
  rollbackTo,
  changedValues,
  avoidedLosses,
  skippedServices,
}: Stored): RollbackChoices | undefined {
  if (rollbackTo === 0) return undefined;
  return {
    To: rollbackTo,
    ChangedValues: changedValues,
    Avoided: avoidedLosses.map(toLoss),
    Skipped: skippedServices,
  };
}

/** What a deployment changes. */
export function toChanges({ changes }: Stored, view: ClusterView): StackChange[] {
  const ids = new Map(view.services().map(({ id, spec }) => [spec.name, id]));
  return changes.map(({ kind, name, action, details, keys }) => ({
    Kind: kind,
    Name: name,
    ID: kind === "service" && action === "update" ? ids.get(name) : undefined,
    Action: action,
    Details: details,
    Keys: keys.length > 0 ? keys : undefined,
  }));
}
