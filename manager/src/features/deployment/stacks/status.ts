import { commitText, toCommit } from "@creel/shared/commit";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isHolding } from "@creel/shared/kinds/canary";
import { hasEnded, latestDeployments } from "@creel/shared/kinds/deployment";
import type { DetectedProblem, DiagnosticContext } from "../../../diagnostics/causes/problem.ts";
import type { ServiceHealth } from "../../../diagnostics/status/services.ts";
import { isJob, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { isUpdated } from "./round.ts";

const MAX_LINES = 4;

/**
 * The stacks whose last deployment has failed or is under way. The failed updates and jobs of `services` that are part of such a
 * deployment are marked as its consequences.
 */
export function deploymentProblems(
  { view }: Pick<DiagnosticContext, "view">,
  services: ServiceHealth[],
): DetectedProblem[] {
  const failures = services
    .flatMap(({ problems }) => problems)
    .filter(({ Kind }) => Kind === "update-failed" || Kind === "job-failed");
  return latestDeployments(view).flatMap((deployment): DetectedProblem[] => {
    const { stack, number, state, error, steps } = deployment;
    if (state === "completed" || isHolding(deployment) || isWithdrawnCanary(view, deployment)) return [];
    const ID = `deployment/${stack}`;
    const commit = toCommit(deployment.commit);
    const hasFailed = hasEnded(deployment);
    // A deployment in progress may not have its steps yet.
    const concerns = ({ ID, Name }: DetectedProblem["Subject"]) =>
      hasFailed
        ? steps.some((step) => step.changes && step.service === Name)
        : stackOf(view.service(ID)) === stack;
    for (const problem of failures) if (concerns(problem.Subject)) problem.CausedBy = ID;
    return [
      {
        ID,
        Kind: "deployment-failed",
        Severity: hasFailed ? "warning" : "pending",
        Subject: { Kind: "stack", ID: stack, Name: stack },
        Summary: `deployment ${number} of ${stack} ${hasFailed ? outcomeOf(view, deployment) : "is in progress"}`,
        since: deployment.endedAt || deployment.meta!.createdAt,
        alertDelay: 0,
        causes: () => [
          ...error
            .split("\n", MAX_LINES)
            .map((line) => line.trim())
            .filter(Boolean),
          ...(commit && hasFailed ? [`deployed from ${commitText(commit)}`] : []),
        ],
      },
    ];
  });
}

/** To decide against a canary is one of its normal ends. */
function isWithdrawnCanary(view: StoreView, deployment: Deployment): boolean {
  const { canary, cancellation, undone } = deployment;
  return canary?.promotedAt === 0 && !!cancellation && undone && keptServices(view, deployment).length === 0;
}

/** The services that a rolled-back deployment has left at their new version. */
function keptServices(view: StoreView, deployment: Deployment): string[] {
  return deployment.steps
    .filter(({ attempts, state }) => attempts > 0 && state !== "undone")
    .flatMap(({ service }) => view.serviceByName(service) ?? [])
    .filter((service) => !isJob(service) && isUpdated(deployment, service.spec.name))
    .map(({ spec }) => spec.name);
}

function outcomeOf(view: StoreView, deployment: Deployment): string {
  const outcome = deployment.cancellation ? "was cancelled" : "has failed";
  if (!deployment.undone) return outcome;
  const kept = keptServices(view, deployment);
  return kept.length > 0
    ? `${outcome}; not rolled back: ${kept.join(", ")}`
    : `${outcome} and was rolled back`;
}
