// `creel up --from-docker` and `creel down --to-docker`. The leader runs the migration, so repeating the command only resumes
// the progress output.

import type { MigratedStackBody, MigrationResponse } from "@creel/shared/api/docker";
import type { Procedure } from "@creel/shared/api/procedures";
import type { DeployBody } from "@creel/shared/api/stacks";
import { invalid } from "@creel/shared/errors";
import type { DeployedService } from "../../../compose/convert/deployment.ts";
import { clusterName } from "../../../compose/convert/names.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Context } from "../../../context.ts";
import { DaemonError, Exit } from "../../../error.ts";
import { confirm } from "../../../prompt.ts";
import { followProcedure, requireSuccess } from "../../operation/procedures.ts";
import type { WaitOptions } from "../../service/wait.ts";
import { followDeployment } from "../follow.ts";
import { findServices } from "../objects.ts";
import type { PreparedDeployment } from "../prepared.ts";
import { confirmOnTerminal } from "../summary.ts";
import type { MigrationOptions } from "./options.ts";
import { type Takeover, takeoverOf } from "./takeover.ts";

type Options = MigrationOptions & WaitOptions & { isPlan?: boolean };

/** A project that is ready to be deployed. */
export interface PreparedProject {
  name: string;
  takeover: Takeover;
  prepared: PreparedDeployment;
  body: DeployBody;
}

type SendMigrationRequest = (flags: { DryRun?: true; AcceptRisks?: boolean }) => Promise<MigrationResponse>;

const commonFields = ({ dockerProject, dockerNode, siteCheck }: Options) => ({
  Project: dockerProject,
  Node: dockerNode,
  SkipSiteCheck: siteCheck === false || undefined,
});
const stacksOf = ({ Subject, Connected = [] }: Procedure): string[] => [Subject, ...Connected];

/**
 * Finds the images and bind mounts to take over from Docker. Returns undefined if the stack is already migrated, or after
 * following a migration that was in progress.
 */
export async function inspectDocker(
  context: Context,
  name: string,
  stack: LoadedStack,
  o: Options,
): Promise<Takeover | undefined> {
  const query = { project: o.dockerProject, node: o.dockerNode };
  const found = await context.client.call("GET /creel/stacks/:name/docker", { params: { name }, query });
  if (found.Procedure) {
    if (o.isPlan || !(await resume(context, name, "from-docker", o)))
      throw invalid(`stack ${name} is being migrated: run creel operation wait ${found.Procedure}`);
  } else if (found.Migrated)
    context.print(
      `Stack ${name} has already been migrated from Docker. Nothing was deployed: use a plain creel up for changes`,
    );
  else return takeoverOf(stack, found.Replicas);
  return undefined;
}

function requestFor({ name, takeover, prepared, body }: PreparedProject): MigratedStackBody {
  const isMain = ({ key, Spec }: DeployedService): boolean => Spec.Name === clusterName(name, key);
  const Services = prepared.services
    .filter(isMain)
    .map(({ key, Spec }) => ({ Name: Spec.Name, Key: key, ImportImage: takeover.images.has(key) }));
  return { Stack: name, Services, Deployment: body };
}

/** Shows the plan, asks for confirmation and runs the migration. `prepare` loads a connected project. */
export async function fromDocker(
  context: Context,
  first: PreparedProject,
  prepare: (project: string) => Promise<PreparedProject>,
  o: Options,
): Promise<void> {
  const { Stack: name, ...own } = requestFor(first);
  const projects = [first];
  const Connected: MigratedStackBody[] = [];
  const send: SendMigrationRequest = (flags) =>
    context.client.call("POST /creel/stacks/:name/from-docker", {
      params: { name },
      body: { ...commonFields(o), ...flags, ...own, ...(Connected.length > 0 && { Connected }) },
    });
  const singleProjectPlan = await send({ DryRun: true });
  for (const other of await chooseConnected(context, singleProjectPlan, o)) {
    const project = await prepare(other);
    projects.push(project);
    Connected.push(requestFor(project));
  }
  const plan = Connected.length > 0 ? await send({ DryRun: true }) : singleProjectPlan;
  const sent = first.prepared.resolvedPaths
    .filter(({ kind }) => kind === "sent")
    .map(({ shown }) => `upload ${shown} from this machine`);
  const risks = projects.flatMap((each) =>
    each.takeover.risks.map((text) => (Connected.length > 0 ? `${each.name}: ${text}` : text)),
  );
  const fullPlan = { ...plan, Plan: [...sent, ...plan.Plan], Risks: [...risks, ...plan.Risks] };
  printPlan(context, "Migration from Docker:", fullPlan, o);
  if (o.isPlan) return;
  await confirmPlan(fullPlan, o);
  const { Procedure = "" } = await send({ AcceptRisks: plan.Risks.length > 0 });
  await followMigration(context, name, Procedure, o);
}

/** Migrates a stack back to Docker. */
export async function toDocker(context: Context, name: string, o: Options): Promise<void> {
  if (await resume(context, name, "to-docker", o)) return;
  let WithConnected: true | undefined;
  const send: SendMigrationRequest = (flags) =>
    context.client.call("POST /creel/stacks/:name/to-docker", {
      params: { name },
      body: { ...commonFields(o), ...flags, WithConnected },
    });
  const singleProjectPlan = await send({ DryRun: true });
  if ((await chooseConnected(context, singleProjectPlan, o)).length > 0) WithConnected = true;
  const plan = WithConnected ? await send({ DryRun: true }) : singleProjectPlan;
  printPlan(context, `Migration of stack ${name} to Docker:`, plan, o);
  await confirmPlan(plan, o);
  const { Procedure = "" } = await send({ AcceptRisks: plan.Risks.length > 0 });
  await followMigration(context, name, Procedure, o);
}

/**
 * Returns the connected projects to migrate as well. Migrating stops them, so neither `--yes` nor `--accept-risks` implies it.
 */
async function chooseConnected(
  { warn }: Context,
  { Connected }: MigrationResponse,
  o: Options,
): Promise<string[]> {
  if (Connected.length === 0) return [];
  warn("Connected projects:");
  for (const { Name, Reason } of Connected) warn(`  ${Name} ${Reason}`);
  const mayAsk = process.stdin.isTTY && process.stderr.isTTY && !o.yes && !o.isPlan;
  if (o.withConnected || (mayAsk && (await confirm("The plan will include them, unless you answer no."))))
    return Connected.map(({ Name }) => Name);
  warn("They are not part of this plan. To migrate all of them together, add --with-connected");
  return [];
}

/**
 * Follows the stack's latest migration if it has this direction, and returns whether it did. A finished migration to Docker
 * counts only if it succeeded and the stack has no services left.
 */
async function resume(context: Context, name: string, kind: Procedure["Kind"], o: Options): Promise<boolean> {
  const all = await context.client.call("GET /creel/procedures");
  const last = all.find((each) => stacksOf(each).includes(name) && each.Kind.endsWith("-docker"));
  if (last?.Kind !== kind) return false;
  if (kind === "to-docker" && last.State !== "running") {
    const isGone = (await findServices(context.client, name, [])).length === 0;
    const removals = all.slice(0, all.indexOf(last)).filter(({ Subject }) => Subject === name);
    if (last.State === "failed" || !isGone || removals.length > 1) return false;
  }
  await followMigration(context, name, last.ID, o);
  return true;
}

function printPlan({ print }: Context, heading: string, plan: MigrationResponse, { json }: Options): void {
  const section = (title: string, lines: string[]): string[] =>
    lines.length > 0 ? [title, ...lines.map((line) => `  ${line}`)] : [];
  for (const line of json
    ? [JSON.stringify(plan)]
    : [...section(heading, plan.Plan), ...section("Risks:", plan.Risks)])
    print(line);
  if (plan.Blockers.length > 0)
    throw invalid(section("the migration cannot start, and nothing has changed:", plan.Blockers).join("\n"));
}

async function confirmPlan({ Risks }: MigrationResponse, { yes, acceptRisks }: Options): Promise<void> {
  const text = "Nothing has changed yet.";
  if (Risks.length > 0 && !acceptRisks) {
    if (!(await confirm(`The plan has risks. ${text}`, "--accept-risks"))) throw new Exit(1);
  } else if (!yes) await confirmOnTerminal(text);
}

async function followMigration(context: Context, name: string, id: string, o: Options): Promise<void> {
  const { client, print, warn } = context;
  if (o.detach && !o.wait) return print(`The migration has started: see creel operation wait ${id}`);
  let procedure = await client.call("GET /creel/procedures/:id", { params: { id } });
  procedure = await followProcedure(context, procedure, { until: ({ Step }) => Step === "deploy" });
  const { Kind, Notes } = procedure;
  const stacks = stacksOf(procedure);
  if (procedure.State === "running") {
    try {
      // The named stack goes last, because the final report describes the last deployment followed.
      for (const stack of [...stacks.filter((each) => each !== name), name]) {
        const [deployment] = await client.call("GET /creel/deployments", { query: { stack } });
        if (deployment) await followDeployment(context, deployment, o);
      }
    } catch (error) {
      // The procedure reports the failure below.
      if (!(error instanceof DaemonError || (error instanceof Exit && error.status === 1))) throw error;
    }
    procedure = await followProcedure(context, procedure, { printed: Notes.length });
  }
  requireSuccess(procedure);
  const subject = stacks.length > 1 ? `Stacks ${stacks.join(", ")} run` : `Stack ${name} runs`;
  if (Kind === "to-docker")
    return print(`${subject} on Docker. Creel keeps its copy of the volumes until you run creel down -v`);
  print(`${subject} on Creel. Docker keeps its stopped containers and its volumes`);
  warn(
    `Do not start them manually. To migrate back with the new data: creel down --to-docker${stacks.length > 1 ? " --with-connected" : ""}`,
  );
}

/**
 * On a terminal, a plain `up` asks for confirmation before creating empty volumes whose data is still in Docker. Returns the
 * warnings it printed.
 */
export async function confirmIgnoringDockerData(
  { client, warn }: Context,
  name: string,
  prepared: PreparedDeployment,
  body: DeployBody,
  { yes }: Options,
): Promise<string[]> {
  const deployed = prepared.objects.services.flatMap(
    ({ Spec }) => Spec.TaskTemplate.ContainerSpec.Mounts ?? [],
  );
  const hasNewVolume = prepared.services
    .flatMap(({ Spec }) => Spec.TaskTemplate.ContainerSpec.Mounts ?? [])
    .some(({ Type, Source }) => Type === "volume" && !deployed.some((each) => each.Source === Source));
  if (yes || !hasNewVolume || !process.stdin.isTTY || !process.stderr.isTTY) return [];
  const { DockerData = [] } = await client.call("POST /creel/stacks/:name/plan", { params: { name }, body });
  for (const text of DockerData) warn(text);
  if (DockerData.length > 0) await confirmOnTerminal("Nothing has changed yet.");
  return DockerData;
}
