import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { ROLLOUTS, SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { withWrites } from "../../../control/proposal.ts";
import { changeRunState, restartReplica } from "../../../control/restart.ts";
import type { ManagerFeature } from "../../../feature.ts";
import { refuseThirdVersion } from "./canary/guard.ts";
import { promoteCanary } from "./canary/promote.ts";
import { forgottenCanaries } from "./canary/risks.ts";
import { cancelDeployments } from "./cancel.ts";
import { cleanup, leftovers } from "./deployments/cleanup.ts";
import { deployments } from "./deployments/loop.ts";
import { changeStackEnv } from "./env.ts";
import { exitedServerProblems } from "./exited-servers.ts";
import { keptImages } from "./kept-images.ts";
import { recordManualChange } from "./manual-changes.ts";
import { nodeResourceQueries } from "./node-resources.ts";
import { probes } from "./probes/controller.ts";
import { grpcProbeClient } from "./probes/nodes.ts";
import { recordWrites, stackRecords } from "./records.ts";
import { deploy, forgetStack, storeStackValue } from "./requests.ts";
import { deploymentProblems } from "./status.ts";
import { deploymentCauses } from "./why.ts";

/** Stacks and their deployments. */
export const stacks = {
  requests: {
    deploy: {
      propose(request, context) {
        let proposal = deploy(request, context);
        for (const each of context.checks)
          proposal = each.extendDeployment?.(proposal, request, context) ?? proposal;
        return withWrites(proposal, recordWrites(request, context.view));
      },
      retries: true,
    },
    cancelDeployments: { propose: cancelDeployments, retries: true },
    promoteCanary: { propose: promoteCanary, retries: true },
    changeRunState: { propose: changeRunState, retries: true },
    restartReplica: { propose: restartReplica },
    storeStackValue: { propose: storeStackValue },
    changeStackEnv: { propose: changeStackEnv },
    forgetStack: { propose: forgetStack },
  },
  afterRequest(request, actions, view) {
    refuseThirdVersion(actions, view);
    return recordManualChange(request, actions, view);
  },
  firstLoops: (options) => [
    { name: "deployment leftovers", run: leftovers(options) },
    { name: "deployments", run: deployments(options) },
    ...(options.isDryRun ? [] : [{ name: "deployment history", run: cleanup() }]),
  ],
  loops: () => [{ name: "stack records", run: stackRecords }],
  controllers: ({ peers }) => ({
    "kept images": keptImages(peers),
    probations: probes(({ clock, logger }) => grpcProbeClient({ peers, clock, logger })),
  }),
  serviceCauses: deploymentCauses,
  firstProblems: deploymentProblems,
  problems: exitedServerProblems,
  risks: forgottenCanaries,
  serve: nodeResourceQueries,
  storedTimes: [
    {
      kind: DEPLOYMENTS,
      events: ["startedAt", "endedAt", "appliedAt", "servingSince"],
      deadlines: ["probationUntil"],
    },
    { kind: ROLLOUTS, events: ["phaseSince", "lookedAt"] },
    { kind: SITE_WATCHES, events: ["passedAt"] },
  ],
} satisfies ManagerFeature;
