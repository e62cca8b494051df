import { conflict, invalid } from "@creel/shared";
import type { Migrate } from "@creel/shared/gen/cluster/v1/control.ts";
import { Migration, type MigrationPlan } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { DOCKER_ORIGINS, stacksOf } from "@creel/shared/kinds/docker";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { type Proposal, type RequestContext, withWrites } from "../../../control/proposal.ts";
import type { ManagerFeature } from "../../../feature.ts";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import { acceptsTraffic, type StoreView } from "../../../state/store/mod.ts";
import { newProcedure } from "../../base/procedures/procedure.ts";
import { procedureController, procedureLoop } from "../../base/procedures/workflow.ts";
import { stacks } from "../stacks/feature.ts";
import { checkNotMigrating, migrationOf } from "../stacks/migrations.ts";
import { DockerAdmin } from "./admin.ts";
import { adoptCertificates } from "./certificates.ts";
import { MIGRATION } from "./migration/steps.ts";
import { originalDockerNode } from "./original-node.ts";
import { originOf, withDiscovery } from "./plan/discovery.ts";
import { secondWriterProblems, watchSecondWriters } from "./second-writers.ts";

function applyDiscovery(content: StackContent, plan: MigrationPlan | undefined): StackContent {
  return {
    ...content,
    services: content.services.map((each) => ({ ...each, spec: withDiscovery(each.spec, plan) })),
  };
}

function proposeDeployment({ stack, plan, deploy }: Migrate, context: RequestContext): Proposal {
  const { view } = context;
  if (!plan?.source) throw invalid("the migration has no plan");
  checkNotMigrating(view, stack);
  if (currentDeployment(view, stack) || (deploy && view.servicesOfStack(stack).length > 0))
    throw conflict(`stack ${stack} is being deployed: see creel stack history ${stack}`);
  if (!deploy?.content) return { actions: [], id: "", warnings: [] };
  return stacks.requests.deploy.propose(
    { ...deploy, content: applyDiscovery(deploy.content, plan) },
    context,
  );
}

/**
 * Stores the procedure together with its deployments, which wait for it. A request without a deployment migrates back to
 * Docker.
 */
function migrate(request: Migrate, context: RequestContext): Proposal {
  const { stack, deploy } = request;
  const all = [request, ...request.connected].map((each) => ({
    ...each,
    ...proposeDeployment(each, context),
  }));
  const [first, ...connected] = all.map((each) => ({ ...each, deploymentId: each.id }));
  const state = deploy
    ? ({ direction: "forward" } as const)
    : ({ direction: "back", dockerStopped: true, hasWrites: true } as const);
  const migration = Migration.fromPartial({ ...first, connected, ...state });
  const procedure = newProcedure(context.view, MIGRATION, {
    kind: deploy ? "from-docker" : "to-docker",
    subject: stack,
    cancellable: true,
    migration,
  });
  const proposal = {
    id: procedure.id,
    actions: all.flatMap(({ actions }) => actions),
    warnings: all.flatMap(({ warnings }) => warnings),
  };
  return withWrites(proposal, [PROCEDURES.put(procedure, ABSENT)]);
}

/**
 * Deletes the "returned to Docker" record of a stack that was redeployed without a migration: its volumes are no longer stale.
 */
const forgetReturns: Loop = (view) => ({
  actions: view
    .list(DOCKER_ORIGINS)
    .filter(({ id, returned }) => returned && !migrationOf(view, id) && view.servicesOfStack(id).length > 0)
    .map(({ id, meta }) => write([DOCKER_ORIGINS.remove(id, meta.version)])),
});

/** Whether the stack's deployment has to wait for its data, or for a service of another stack. */
function awaitsDocker(view: StoreView, stack: string): boolean {
  const procedure = migrationOf(view, stack);
  if (!procedure?.migration) return false;
  if (procedure.step !== "deploy") return true;
  const own = stacksOf(procedure.subject, procedure.migration).find((each) => each.stack === stack);
  return Object.entries(own?.plan.needs ?? {}).some(
    ([service, other]) =>
      currentDeployment(view, other) &&
      !view.recordsOfService(view.serviceByName(service)?.id ?? "").some(acceptsTraffic),
  );
}

/** Coexistence with dockerd, and migration of its projects. */
export const docker = {
  requests: { migrate: { propose: migrate, retries: true } },
  fitDeployment: (content, { stack }, view) => applyDiscovery(content, originOf(view, stack)),
  holdDeployment: awaitsDocker,
  preferredNode: originalDockerNode,
  loops: ({ isDryRun, checks }) =>
    isDryRun
      ? []
      : [
          { name: "migrations", run: procedureLoop(MIGRATION, checks) },
          { name: "Docker origins", run: forgetReturns },
        ],
  controllers: (manager) => ({
    "migration steps": procedureController(MIGRATION, manager),
    "certificates of own proxies": adoptCertificates(),
    "second writers": watchSecondWriters(),
  }),
  problems: ({ view }) => secondWriterProblems(view),
  serve: (manager) => new DockerAdmin(manager),
} satisfies ManagerFeature;
