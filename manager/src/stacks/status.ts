import { commitText, toCommit } from "@creel/shared/commit";
import { hasEnded, latestDeployments } from "@creel/shared/kinds/deployment";
import type { Facts, Finding } from "../causes/finding.ts";
import type { ServiceHealth } from "../status/services.ts";
import { stackOf } from "../store/mod.ts";

const MAX_LINES = 4;

/**
 * The stacks whose last deployment has failed or is under way. The failed updates and jobs of `services` that are part of such a
 * deployment are marked as its consequences.
 */
export function deploymentFindings({ view }: Facts, services: ServiceHealth[]): Finding[] {
  const failures = services
    .flatMap(({ findings }) => findings)
    .filter(({ Kind }) => Kind === "update-failed" || Kind === "job-failed");
  return latestDeployments(view).flatMap((deployment): Finding[] => {
    const { stack, number, state, error, steps } = deployment;
    if (state === "completed") return [];
    const ID = `deployment/${stack}`;
    const commit = toCommit(deployment.commit);
    const hasFailed = hasEnded(deployment);
    // one that is under way may not have its steps yet
    const concerns = ({ ID, Name }: Finding["Subject"]) =>
      hasFailed
        ? steps.some((step) => step.changes && step.service === Name)
        : stackOf(view.service(ID)) === stack;
    for (const finding of failures) if (concerns(finding.Subject)) finding.CausedBy = ID;
    const outcome = `${deployment.cancellation ? "was cancelled" : "has failed"}${deployment.undone ? " and was undone" : ""}`;
    return [
      {
        ID,
        Kind: "deployment-failed",
        Severity: hasFailed ? "warning" : "pending",
        Subject: { Kind: "stack", ID: stack, Name: stack },
        Summary: `deployment ${number} of ${stack} ${hasFailed ? outcome : "is under way"}`,
        since: deployment.endedAt || deployment.meta!.createdAt,
        alertDelay: 0,
        causes: () => [
          ...error
            .split("\n", MAX_LINES)
            .map((line) => line.trim())
            .filter(Boolean),
          ...(commit && hasFailed ? [`it was of ${commitText(commit)}`] : []),
        ],
      },
    ];
  });
}
