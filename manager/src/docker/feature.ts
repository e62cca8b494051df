import { CreelError, invalid } from "@creel/shared";
import type { Migrate } from "@creel/shared/gen/cluster/v1/control.ts";
import { Migration } from "@creel/shared/gen/cluster/v1/docker.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { DOCKER_ORIGINS, MIGRATING } from "@creel/shared/kinds/docker";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { type Proposal, type RequestContext, withWrites } from "../control/proposal.ts";
import type { ManagerFeature } from "../feature.ts";
import type { Loop } from "../loops/loop.ts";
import { newProcedure } from "../procedures/procedure.ts";
import { procedureController, procedureLoop } from "../procedures/workflow.ts";
import { stacks } from "../stacks/feature.ts";
import { checkNotMigrating, migrationOf } from "../stacks/migrations.ts";
import { type StoreView, stackOf } from "../store/mod.ts";
import { DockerAdmin } from "./admin.ts";
import { MIGRATION } from "./migration/steps.ts";
import { secondWriterFindings, watchSecondWriters } from "./second-writers.ts";

/** Stores the procedure together with its deployment, which waits for it. Without a deployment, it is the way back. */
function migrate({ stack, plan, deploy }: Migrate, context: RequestContext): Proposal {
  const { view } = context;
  if (!plan?.source) throw invalid("the migration has no plan");
  checkNotMigrating(view, stack);
  if (currentDeployment(view, stack) || (deploy && view.services().some((each) => stackOf(each) === stack)))
    throw new CreelError("conflict", {
      message: `stack ${stack} is being deployed: see creel stack history ${stack}`,
    });
  const proposal = deploy
    ? stacks.requests.deploy.propose(deploy, context)
    : { actions: [], id: "", warnings: [] };
  const state = deploy
    ? ({ direction: "forward" } as const)
    : ({ direction: "back", dockerStopped: true, hasWrites: true } as const);
  const migration = Migration.fromPartial({ plan, deploymentId: proposal.id, ...state });
  const procedure = newProcedure(view, MIGRATION, {
    kind: deploy ? "from-docker" : "to-docker",
    subject: stack,
    cancellable: true,
    migration,
  });
  return { ...withWrites(proposal, [PROCEDURES.put(procedure, ABSENT)]), id: procedure.id };
}

/** Once a stack runs on Creel again without a migration, its volumes are no longer the outdated ones. */
const forgetReturns: Loop = (view) => ({
  actions: view
    .of(DOCKER_ORIGINS)
    .list()
    .filter(
      ({ id, returned }) =>
        returned && !migrationOf(view, id) && view.services().some((each) => stackOf(each) === id),
    )
    .map(({ id, meta }) => write([DOCKER_ORIGINS.remove(id, meta.version)])),
});

/** Whether the stack's deployment has to wait for its data. */
function awaitsDocker(view: StoreView, stack: string): boolean {
  const step = migrationOf(view, stack)?.step;
  return step !== undefined && step !== "deploy";
}

/** Living beside a dockerd, and migrating its projects. */
export const docker = {
  requests: { migrate: { propose: migrate, needs: MIGRATING, retries: true } },
  holdDeployment: awaitsDocker,
  loops: ({ planning, checks }) =>
    planning
      ? []
      : [
          { name: "migrations", run: procedureLoop(MIGRATION, checks) },
          { name: "Docker origins", run: forgetReturns },
        ],
  controllers: (parts) => ({
    "migration steps": procedureController(MIGRATION, parts),
    "second writers": watchSecondWriters(parts.peers),
  }),
  findings: ({ view }) => secondWriterFindings(view),
  serve: (parts) => new DockerAdmin(parts),
} satisfies ManagerFeature;
