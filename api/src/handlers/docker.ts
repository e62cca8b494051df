import { CreelError, invalid } from "@creel/shared";
import {
  DockerFilesSchema,
  FromDockerSchema,
  type MigrationResponse,
  ToDockerSchema,
} from "@creel/shared/api/docker";
import type { DeployBody } from "@creel/shared/api/stacks";
import { requireFeatures } from "@creel/shared/features";
import type { Migrate } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { MIGRATING } from "@creel/shared/kinds/docker";
import { validStackName } from "@creel/shared/stack";
import type { FastifyRequest } from "fastify";
import type { ApiContext } from "../context.ts";
import { toDockerFiles } from "../docker/project.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findNode } from "../map/find.ts";
import { bodyOf } from "../schema/body.ts";

const readFrom = bodyOf(FromDockerSchema);
const readFiles = bodyOf(DockerFilesSchema);
const readTo = bodyOf(ToDockerSchema);

/** What migrations use of the deployments' handlers. */
export interface Deployer {
  /** Runs `use` with the deployment of a request's body. */
  read<T>(
    request: FastifyRequest<{ Params: { name: string } }>,
    use: (deploy: Deploy, warnings: string[], external: string[]) => Promise<T>,
    body: DeployBody,
  ): Promise<T>;
  /** Throws if the managers would refuse it. */
  rehearse(deploy: Deploy, external: string[]): Promise<unknown>;
}

interface Texts {
  lines: Set<string>;
  risks: Set<string>;
  blockers: Set<string>;
}

/** Migrations from and to a dockerd on the nodes. */
export function dockerHandlers(rest: RestTable, { cluster }: ApiContext, deployer: Deployer): void {
  async function open(node: string | null | undefined) {
    const view = await cluster.view({ linearizable: true });
    requireFeatures([MIGRATING], view.nodes());
    const nodeId = node ? findNode(view, node, cluster.local().id).id : "";
    return { nodeId, docker: (await cluster.requireManager()).features.docker };
  }

  const start = async (value: Migrate): Promise<string> =>
    (await cluster.control({ kind: { $case: "migrate", value } })).id;

  rest.add("POST /creel/stacks/:name/docker/files", "admin:stack", async (request) => {
    const body = readFiles(request.body);
    const project = body.Project || validStackName(request.params.name);
    const { docker, nodeId } = await open(body.Node);
    const { byNode } = await docker.survey(nodeId, { project, file: body.Path ?? "" });
    return toDockerFiles(project, [...byNode.values()]);
  });

  rest.add("GET /creel/stacks/:name/docker", "admin:stack", async ({ params, query }) => {
    const { docker, nodeId } = await open(text(query, "node"));
    return await docker.project(validStackName(params.name), {
      nodeId,
      project: text(query, "project") || params.name,
    });
  });

  rest.add("POST /creel/stacks/:name/from-docker", "admin:stack", async (request) => {
    const body = readFrom(request.body);
    if (body.Deployment.Partial || body.Deployment.Preview || body.Deployment.Now)
      throw invalid("a migration deploys a whole stack: it cannot be partial, a preview or immediate");
    const { docker, nodeId } = await open(body.Node);
    const migrate = async (
      deploy: Deploy,
      warnings: string[],
      externalVolumes: string[],
    ): Promise<MigrationResponse> => {
      const { stack, content = StackContent.fromPartial({}) } = deploy;
      const planned = await docker.planMigration(stack, content, {
        project: body.Project || stack,
        nodeId,
        services: Object.fromEntries(body.Services.map(({ Name, Key }) => [Name, Key])),
        imported: body.Services.filter(({ ImportImage }) => ImportImage).map(({ Name }) => Name),
        externalVolumes,
      });
      const { plan, blockers } = planned;
      for (const warning of warnings) planned.lines.add(warning);
      if (!body.DryRun) {
        requireConsent(planned, body.AcceptRisks);
        await docker.importObjects(plan);
      }
      if (!body.DryRun || blockers.size + plan.files.length + plan.networks.length === 0)
        await deployer.rehearse(withoutPorts(deploy, plan.ports), []);
      return toResponse(planned, body.DryRun ? undefined : await start({ stack, plan, deploy }));
    };
    return await deployer.read(request, migrate, { ...body.Deployment, AcceptOutdated: true });
  });

  rest.add("POST /creel/stacks/:name/to-docker", "admin:stack", async (request) => {
    const [stack, body] = [validStackName(request.params.name), readTo(request.body ?? {})];
    const { docker, nodeId } = await open(body.Node);
    const planned = await docker.planReturn(stack, { nodeId, project: body.Project ?? "" });
    if (body.DryRun) return toResponse(planned, undefined);
    requireConsent(planned, body.AcceptRisks);
    return toResponse(planned, await start({ stack, plan: planned.plan, deploy: undefined }));
  });
}

function requireConsent({ blockers, risks }: Texts, acceptsRisks: boolean | null | undefined): void {
  const reasons = [...blockers, ...(acceptsRisks ? [] : risks)];
  if (reasons.length > 0) throw new CreelError("conflict", { message: reasons.join("\n") });
}

function toResponse({ lines, risks, blockers }: Texts, Procedure: string | undefined): MigrationResponse {
  return { Plan: [...lines], Risks: [...risks], Blockers: [...blockers], Procedure };
}

/** Docker still has these ports during the rehearsal. */
function withoutPorts(deploy: Deploy, taken: string[]): Deploy {
  const content = deploy.content && StackContent.fromPartial(deploy.content);
  for (const {
    spec: { endpoint },
  } of content?.services ?? [])
    if (endpoint)
      endpoint.ports = endpoint.ports.filter(
        ({ publishedPort, protocol }) => !taken.includes(`${publishedPort}/${protocol}`),
      );
  return { ...deploy, content };
}
