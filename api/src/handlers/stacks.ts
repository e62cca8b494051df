import { CreelError, invalid, type Plan } from "@creel/shared";
import { type CanaryOutline, PromoteSchema } from "@creel/shared/api/canaries";
import {
  CancelSchema,
  type DeployBody,
  type DeployResponse,
  DeploySchema,
  type Loss,
  PathsSchema,
  type RollbackChoices,
  RollbackSchema,
  type StackChange,
  type StackPlan,
  StackValueSchema,
} from "@creel/shared/api/stacks";
import { buildCandidates } from "@creel/shared/build-node";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { Availability } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { openCanary, toCanaryOutline } from "@creel/shared/kinds/canary";
import {
  DEPLOYMENTS,
  deployedServices,
  deploymentsOf,
  hasEnded,
  stackValue,
} from "@creel/shared/kinds/deployment";
import { refuseLosses, toLoss } from "@creel/shared/losses";
import { hostnameOf } from "@creel/shared/node-name";
import { validStackName } from "@creel/shared/stack";
import type { FastifyRequest } from "fastify";
import { callerOf } from "../access/access.ts";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import type { RecentLookups } from "../images/recent-lookups.ts";
import { toChanges, toDeployment, toRollbackChoices } from "../map/deployment.ts";
import { toPlan } from "../map/plan.ts";
import { toPolicyFacts } from "../map/policy.ts";
import { fromOpenPreview } from "../map/preview.ts";
import { fromBase64 } from "../map/secrets-and-configs.ts";
import { fromRecord, fromTarget, toMemory, toOtherStacks } from "../map/stack-record.ts";
import { toScope } from "../map/stack-scope.ts";
import { awaitFreedPorts } from "../networks/freed-ports.ts";
import { checkStack } from "../roles/deployments.ts";
import { Scope } from "../roles/scope.ts";
import { bodyOf } from "../schema/body.ts";
import { refuseOldClient } from "../stacks/old-clients.ts";
import { EnvValues } from "../stacks/stack-env.ts";
import { readStack } from "../stacks/stack-request.ts";
import { checkStackVolumes } from "../volumes/stack-volumes.ts";
import { dockerHandlers } from "./docker.ts";

const readDeploy = bodyOf(DeploySchema);
const readRollback = bodyOf(RollbackSchema);
const readCancel = bodyOf(CancelSchema);
const readPromote = bodyOf(PromoteSchema);
const readValue = bodyOf(StackValueSchema);
const readPaths = bodyOf(PathsSchema);
const MAX_PATHS = 2_000;

type StackRequest = FastifyRequest<{ Params: { name: string } }>;

/** Deployments of stacks. */
export function stackHandlers(rest: RestTable, context: ApiContext, lookups: RecentLookups): void {
  const { cluster } = context;
  const currentView = () => cluster.view({ linearizable: true });

  async function deployOf(
    request: StackRequest,
    body: DeployBody,
    env: EnvValues,
    stack: string,
  ): Promise<{ deploy: Deploy; warnings: string[]; external: string[] }> {
    const { content, values, warnings } = await readStack(context, lookups, stack, body, env);
    const deploy = {
      ...baseOf(request, body),
      stack,
      ...fromRecord(body.Record),
      target: fromTarget(body.Target),
      content,
      values,
      prune: body.Prune ?? false,
      immediate: body.Now || undefined,
      canaryPercent: body.Canary ?? undefined,
      acceptOutdated: body.AcceptOutdated || undefined,
      acceptLosses: body.AcceptLosses ?? [],
      partial: body.Partial ?? false,
      remove: body.Remove ?? [],
      recreate: body.Recreate ?? [],
      preview: body.Preview ? fromOpenPreview(stack, body.Preview) : undefined,
      commit: body.Commit
        ? { id: printable(body.Commit.ID), subject: printable(body.Commit.Subject), dirty: body.Commit.Dirty }
        : undefined,
    };
    return { deploy, warnings, external: body.ExternalVolumes ?? [] };
  }

  async function ineffectiveIn(deploy: Deploy, isStrict = false): Promise<string[]> {
    return (await cluster.requireManager()).features.policy.ineffectiveIn(deploy, isStrict);
  }

  /** A partial deployment keeps the stack's other services. */
  async function policiesIn({ stack, content, partial }: Deploy): Promise<StackPlan["Policies"]> {
    const view = await currentView();
    const given = content?.services ?? [];
    const kept = deployedServices(view, stack).filter(
      ({ spec }) => partial && !given.some((each) => each.spec.name === spec.name),
    );
    return Object.fromEntries(
      given.map(({ spec }) => [spec.name, toPolicyFacts(view, spec, [...given, ...kept])]),
    );
  }

  /** Starts or plans the deployment of a request, with the values of `creel env` substituted. */
  async function withDeploy<T>(
    request: StackRequest,
    use: (deploy: Deploy, warnings: string[], external: string[], isStrict: boolean) => Promise<T>,
    body: DeployBody = readDeploy(request.body),
    stack: string = stackOf(request),
  ): Promise<T> {
    const view = await currentView();
    const env = new EnvValues(view, callerOf(request), body.ValuesFrom ?? []);
    refuseOldClient(view, stack, body);
    return await env.hideInErrors(async () => {
      const { deploy, warnings, external } = await deployOf(request, body, env, stack);
      if (body.Strict) refuseIneffective(await ineffectiveIn(deploy, true));
      return await use(deploy, warnings, external, Boolean(body.Strict));
    });
  }

  /** Dry-runs the deployment on a copy of the cluster; throws if the managers reject any part of it. A plan lists its losses instead. */
  async function rehearse(
    deploy: Deploy,
    external: string[],
    { explain, isPlan = false }: { explain?: () => Promise<string[]>; isPlan?: boolean } = {},
  ): Promise<{
    plan: Plan;
    changes: StackChange[];
    losses: Loss[];
    rollback: RollbackChoices | undefined;
    canary: CanaryOutline | undefined;
    warnings: string[];
    volumeWarnings: string[];
  }> {
    let result: { id: string; before: ClusterView; view(): Promise<ClusterView> } | undefined;
    const plan = await (await cluster.requireManager()).plan(async (planned) => {
      const before = await planned.view();
      const { id } = await planned.control(requestOf({ ...deploy, onlyListsLosses: true }));
      result = { before, id, view: () => planned.view() };
    }, isPlan);
    const { id, before, view } = result!;
    const deployment = (await view()).of(DEPLOYMENTS).get(id)!;
    if (deployment.refused) throw invalid([deployment.error, ...((await explain?.()) ?? [])].join("\n"));
    const isNew = before.of(DEPLOYMENTS).get(id) === undefined;
    const losses = isNew ? deployment.losses.map(toLoss) : [];
    if (!isPlan) refuseLosses(losses);
    return {
      plan,
      losses,
      rollback: isNew ? toRollbackChoices(deployment) : undefined,
      canary:
        deploy.canaryPercent === undefined
          ? undefined
          : deployment.canary && toCanaryOutline(deployment.canary),
      changes: isNew ? toChanges(deployment, before) : [],
      warnings: isNew ? deployment.warnings : [],
      // last, so that nodes are only queried about volumes that the caller may mount
      volumeWarnings: deploy.content ? await checkStackVolumes(cluster, deploy.content, external) : [],
    };
  }

  /** Docker's container often has the stack's port too, but a second writer is the more useful error. */
  async function rehearseBesideDocker(
    deploy: Deploy,
    external: string[],
    { isPlan = false, isStrict = false },
  ) {
    const specs = deploy.content?.services.map(({ spec }) => spec) ?? [];
    await awaitFreedPorts(context, specs);
    const check = async () => (await cluster.requireManager()).features.docker.check(deploy.stack, specs);
    const result = await rehearse(deploy, external, {
      explain: async () => (await check()).data,
      isPlan,
    });
    // only the dry run knows the nodes of the tasks
    const unenforced = specs.flatMap(({ name }) => result.plan.unenforcedLimits.get(name) ?? []);
    if (isStrict) refuseIneffective(unenforced);
    const { data, warnings } = await check();
    return {
      ...result,
      unenforced,
      dockerData: data,
      volumeWarnings: [...result.volumeWarnings, ...data, ...warnings],
    };
  }

  async function planOf(
    deploy: Deploy,
    warnings: string[],
    external: string[] = [],
    isStrict = false,
  ): Promise<StackPlan> {
    const {
      plan,
      changes,
      losses,
      rollback,
      canary,
      warnings: later,
      volumeWarnings,
      dockerData,
      unenforced,
    } = await rehearseBesideDocker(deploy, external, { isPlan: true, isStrict });
    return {
      ...toPlan(plan),
      Changes: changes,
      ...(losses.length > 0 && { Losses: losses }),
      ...(rollback && { Rollback: rollback }),
      ...(canary && { Canary: canary }),
      Ineffective: [...(await ineffectiveIn(deploy)), ...unenforced],
      Policies: await policiesIn(deploy),
      ...(dockerData.length > 0 && { DockerData: dockerData }),
      Warnings: [...new Set([...warnings, ...plan.warnings, ...later, ...volumeWarnings])],
    };
  }

  async function start(
    deploy: Deploy,
    warnings: string[],
    external: string[] = [],
    isStrict = false,
  ): Promise<DeployResponse> {
    const { volumeWarnings, rollback, unenforced } = await rehearseBesideDocker(deploy, external, {
      isStrict,
    });
    const before = await cluster.view();
    const reply = await cluster.control(requestOf(deploy));
    const view = await cluster.view();
    const New = before.of(DEPLOYMENTS).get(reply.id) === undefined;
    return {
      Deployment: toDeployment(find(view, reply.id), view),
      New,
      Replaces: New ? deploymentsOf(before, deploy.stack).find(openCanary)?.number : undefined,
      ...(rollback && { Rollback: rollback }),
      Ineffective: [...(await ineffectiveIn(deploy)), ...unenforced],
      Warnings: [...warnings, ...reply.warnings, ...volumeWarnings],
    };
  }

  dockerHandlers(rest, context, { read: withDeploy, rehearse });

  rest.add("POST /creel/stacks/:name/deploy", "deploy:stack", (request) => withDeploy(request, start));

  rest.add("POST /creel/stacks/:name/plan", { access: "deploy:stack", changes: false }, (request) =>
    withDeploy(request, planOf),
  );

  rest.add("POST /creel/stacks/:name/rollback", "deploy:stack", (request) => start(rollbackOf(request), []));

  rest.add("POST /creel/stacks/:name/rollback/plan", { access: "deploy:stack", changes: false }, (request) =>
    planOf(rollbackOf(request), []),
  );

  rest.add("POST /creel/stacks/:name/promote", "deploy:stack", async (request) => {
    const body = readPromote(request.body ?? {});
    const { stack, author } = baseOf(request, { Author: body.Author });
    const value = { stack, author, number: body.Number ?? 0, percent: body.Percent ?? undefined };
    const { id } = await cluster.control({ kind: { $case: "promoteCanary", value } });
    const view = await cluster.view();
    return toDeployment(find(view, id), view);
  });

  rest.add("POST /creel/stacks/:name/cancel", "deploy:stack", async (request) => {
    const body = readCancel(request.body ?? {});
    const { stack, author } = baseOf(request, { Author: body.Author });
    const ended = deploymentsOf(await currentView(), stack)
      .filter(hasEnded)
      .map(({ id }) => id);
    const value = { stack, author, number: body.Number ?? 0, killJobs: body.KillJobs ?? false };
    const { warnings } = await cluster.control({ kind: { $case: "cancelDeployments", value } });
    const view = await cluster.view();
    const cancelled = deploymentsOf(view, stack).filter(
      ({ id, cancellation }) => cancellation && !ended.includes(id),
    );
    return { Deployments: cancelled.map((each) => toDeployment(each, view)), Warnings: warnings };
  });

  rest.add("POST /creel/stacks/:name/values", "deploy:stack", async (request, reply) => {
    const value = stackValue(stackOf(request), fromBase64(readValue(request.body).Data));
    await cluster.control({ kind: { $case: "storeStackValue", value } });
    reply.code(201);
    return { ID: value.id };
  });

  rest.add("POST /creel/stacks/:name/paths", { access: "deploy:stack", changes: false }, async (request) => {
    const prefix = `${stackOf(request)}_`;
    const { Paths } = readPaths(request.body);
    if (Paths.length > MAX_PATHS) throw invalid(`a stack can mount at most ${MAX_PATHS} paths`);
    const [view, caller] = [await currentView(), callerOf(request)];
    const isLimited = caller.role !== "admin";
    if (isLimited) checkStack(new Scope(caller, view), stackOf(request));
    const nodes = view.nodes();
    const found =
      Paths.length > 0 ? await (await cluster.requireManager()).features.stacks.findPaths(Paths) : undefined;
    return {
      Limited: isLimited || undefined,
      Nodes: nodes.map((node) => ({
        ID: node.id,
        Hostname: hostnameOf(node),
        Paths: found ? found.get(node.id)?.paths : [],
        Contents: found?.get(node.id)?.contents,
        Unavailable: node.spec.availability !== Availability.AVAILABILITY_ACTIVE || undefined,
      })),
      Others: isLimited ? undefined : toOtherStacks(view, stackOf(request)),
      Volumes: [...new Set(nodes.flatMap(({ description }) => description?.volumes ?? []))].filter((name) =>
        name.startsWith(prefix),
      ),
      Memory: toMemory(await currentView(), stackOf(request)),
      SupportsStrict: true,
      ChecksLosses: true,
      SupportsCanaries: true,
      BuildNodes: buildCandidates(nodes, cluster.local().id).map(({ node, problem }) => ({
        ID: node.id,
        Hostname: hostnameOf(node),
        Problem: problem,
      })),
      OutdatedManagers: [],
    };
  });

  rest.add("GET /creel/stacks/:name/scope", "read:stack", async (request) =>
    toScope(await currentView(), stackOf(request)),
  );

  rest.add("GET /creel/stacks/:name/deployments/:number", "read:stack", async (request) => {
    const view = await currentView();
    return toDeployment(find(view, `${stackOf(request)}/${request.params.number}`), view);
  });

  rest.add("DELETE /creel/stacks/:name", "deploy:stack", async (request, reply) => {
    const value = stackOf(request);
    if (deploymentsOf(await currentView(), value).length > 0)
      await cluster.control({ kind: { $case: "forgetStack", value } });
    return reply.code(204).send();
  });

  rest.add("GET /creel/deployments", "read:stack", async ({ query }) => {
    const [view, stack] = [await currentView(), text(query, "stack")];
    const found = stack === "" ? view.of(DEPLOYMENTS).list() : deploymentsOf(view, stack);
    return found
      .sort((a, b) => b.meta.createdAt - a.meta.createdAt || b.number - a.number)
      .map((each) => toDeployment(each, view));
  });
}

const requestOf = (value: Deploy): ControlRequest => ({ kind: { $case: "deploy", value } });

const stackOf = ({ params }: Pick<StackRequest, "params">): string => validStackName(params.name);

function baseOf(
  request: StackRequest,
  { Author, Timeout, Probation }: Pick<DeployBody, "Author" | "Timeout" | "Probation">,
): Deploy {
  const timeout = Timeout === 0 ? -1 : Math.ceil((Timeout ?? 0) / 1e6);
  const author = callerOf(request).name || printable(Author ?? "");
  const probation = typeof Probation === "number" ? Math.max(0, Math.ceil(Probation / 1e6)) : undefined;
  return Deploy.fromPartial({ stack: stackOf(request), author, timeout, probation });
}

function rollbackOf(request: StackRequest): Deploy {
  const body = readRollback(request.body ?? {});
  return {
    ...baseOf(request, body),
    rollbackTo: body.To ?? 0,
    skipJobs: body.SkipJobs ?? false,
    acceptLosses: body.AcceptLosses ?? [],
    rollbackValues: body.Values ?? undefined,
  };
}

const printable = (text: string): string => text.replace(/\p{C}/gu, "");

function find(view: ClusterView, id: string) {
  const deployment = view.of(DEPLOYMENTS).get(id);
  const [stack = "", number] = id.split("/");
  if (!deployment) throw new CreelError("no_such_deployment", { stack, which: `deployment ${number}` });
  return deployment;
}

function refuseIneffective(texts: string[]): void {
  if (texts.length > 0)
    throw new CreelError("ineffective_settings", { settings: texts.map((text) => `\n  ${text}`).join("") });
}
