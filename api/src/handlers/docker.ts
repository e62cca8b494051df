import type { PlannedMigration } from "@creel/manager";
import { CreelError, invalid } from "@creel/shared";
import {
  DockerFilesSchema,
  FromDockerSchema,
  type MigratedStackBody,
  type MigrationResponse,
  ToDockerSchema,
} from "@creel/shared/api/docker";
import type { DeployBody } from "@creel/shared/api/stacks";
import { Migrate } from "@creel/shared/gen/cluster/v1/control.ts";
import { FromDocker } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { validStackName } from "@creel/shared/stack";
import type { FastifyRequest } from "fastify";
import type { ApiContext } from "../context.ts";
import { planReturnOfLayers } from "../docker/layers.ts";
import { toDockerFiles } from "../docker/project.ts";
import { reviewMigration } from "../docker/review.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findNode } from "../map/find.ts";
import { bodyOf } from "../schema/body.ts";

const readFrom = bodyOf(FromDockerSchema);
const readFiles = bodyOf(DockerFilesSchema);
const readTo = bodyOf(ToDockerSchema);

/** The parts of the deployment handlers that migrations use. */
export interface Deployer {
  /** Runs `use` with the deployment of a request's body. */
  read<T>(
    request: StackRequest,
    use: (deploy: Deploy, warnings: string[], external: string[]) => Promise<T>,
    body: DeployBody,
    stack: string,
  ): Promise<T>;
  /** Throws if the managers would reject the deployment. */
  rehearse(deploy: Deploy, external: string[]): Promise<unknown>;
}

type StackRequest = FastifyRequest<{ Params: { name: string } }>;

/** One stack of a request. */
interface ReadStack {
  deploy: Deploy;
  warnings: string[];
  source: FromDocker;
}

/** Migrations from and to a dockerd on the nodes. */
export function dockerHandlers(rest: RestTable, { cluster }: ApiContext, deployer: Deployer): void {
  async function open(node: string | null | undefined) {
    const view = await cluster.view({ linearizable: true });
    const nodeId = node ? findNode(view, node, cluster.local().id).id : "";
    return { nodeId, docker: (await cluster.requireManager()).features.docker };
  }

  async function start({ drafts }: PlannedMigration, deploys: Deploy[] = []): Promise<string> {
    const [first, ...connected] = drafts.map(({ stack, plan }, i) => ({
      stack,
      plan,
      deploy: deploys[i],
    }));
    return (
      await cluster.control({
        kind: { $case: "migrate", value: Migrate.fromPartial({ ...first, connected }) },
      })
    ).id;
  }

  /** The calls are nested, so that errors from `use` hide the secret values of all stacks. */
  function readStacks<T>(
    request: StackRequest,
    [first, ...others]: MigratedStackBody[],
    use: (stacks: ReadStack[]) => Promise<T>,
  ): Promise<T> {
    if (!first) return use([]);
    const { Stack, Deployment, Services } = first;
    if (Deployment.Partial || Deployment.Preview || Deployment.Now)
      throw invalid("a migration deploys a whole stack: it cannot be partial, a preview or immediate");
    const next = (deploy: Deploy, warnings: string[], externalVolumes: string[]): Promise<T> => {
      const source = FromDocker.fromPartial({
        services: Object.fromEntries(Services.map(({ Name, Key }) => [Name, Key])),
        imported: Services.filter(({ ImportImage }) => ImportImage).map(({ Name }) => Name),
        externalVolumes,
      });
      return readStacks(request, others, (later) => use([{ deploy, warnings, source }, ...later]));
    };
    return deployer.read(request, next, { ...Deployment, AcceptOutdated: true }, validStackName(Stack));
  }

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
    const connected = body.Connected ?? [];
    const bodies = [{ ...body, Stack: request.params.name }, ...connected];
    const projects = [body.Project || request.params.name, ...connected.map(({ Stack }) => Stack)];
    if (new Set(projects).size < projects.length || projects.includes(request.params.name, 1))
      throw invalid("each project and each stack can be in a migration only once");
    const { docker, nodeId } = await open(body.Node);
    return await readStacks(request, bodies, async (stacks) => {
      const wanted = stacks.map(
        ({ deploy: { stack, content = StackContent.fromPartial({}) }, source }, i) => ({
          stack,
          content,
          source: { ...source, project: projects[i] ?? stack, nodeId },
        }),
      );
      const planned = await docker.planMigration(wanted, !body.SkipSiteCheck);
      planned.drafts.forEach(reviewMigration);
      if (!body.DryRun) {
        requireConsent(toResponse(planned), body.AcceptRisks);
        await docker.importObjects(planned.drafts);
      }
      for (const [i, { deploy, warnings }] of stacks.entries()) {
        const draft = planned.drafts[i];
        if (!draft) continue;
        const { plan, blockers, lines } = draft;
        for (const warning of warnings) lines.add(warning);
        if (!body.DryRun || blockers.size + plan.files.length + plan.networks.length === 0)
          await deployer.rehearse(withoutPorts(deploy, plan.ports), []);
      }
      const deploys = stacks.map(({ deploy }) => deploy);
      return toResponse(planned, body.DryRun ? undefined : await start(planned, deploys));
    });
  });

  rest.add("POST /creel/stacks/:name/to-docker", "admin:stack", async (request) => {
    const [stack, body] = [validStackName(request.params.name), readTo(request.body ?? {})];
    const options = { withConnected: Boolean(body.WithConnected), checksSites: !body.SkipSiteCheck };
    const { docker, nodeId } = await open(body.Node);
    const planned = await docker.planReturn(stack, { nodeId, project: body.Project ?? "" }, options);
    planned.drafts.forEach(planReturnOfLayers);
    if (body.DryRun) return toResponse(planned);
    requireConsent(toResponse(planned), body.AcceptRisks);
    return toResponse(planned, await start(planned));
  });
}

function requireConsent(
  { Blockers, Risks }: MigrationResponse,
  acceptsRisks: boolean | null | undefined,
): void {
  const reasons = [...Blockers, ...(acceptsRisks ? [] : Risks)];
  if (reasons.length > 0) throw new CreelError("conflict", { message: reasons.join("\n") });
}

function toResponse({ drafts, connected }: PlannedMigration, Procedure?: string): MigrationResponse {
  const texts = (kind: "lines" | "risks" | "blockers"): string[] =>
    drafts.flatMap((draft) =>
      [...draft[kind]].map((text) => (drafts.length > 1 ? `${draft.stack}: ${text}` : text)),
    );
  const checks = drafts[0]?.plan.sites.map(({ url, status }) => `check ${url}, which now returns ${status}`);
  return {
    Plan: [...texts("lines"), ...new Set(checks)],
    Risks: texts("risks"),
    Blockers: texts("blockers"),
    Connected: connected.map(({ project, reason }) => ({ Name: project, Reason: reason })),
    Procedure,
  };
}

/** Omits the ports that Docker still holds during the dry run. */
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
