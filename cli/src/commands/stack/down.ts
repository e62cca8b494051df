import type { ClusterVolume } from "@creel/shared/api/cluster-volumes";
import { invalid } from "@creel/shared/errors";
import { STACK_LABEL, validStackName } from "@creel/shared/stack";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { LoadedStack } from "../../compose/load.ts";
import { type Context, forEachName } from "../../context.ts";
import { DaemonError, Exit, unlessOlderDaemon } from "../../error.ts";
import { polled, until } from "../../live/follow.ts";
import { confirm } from "../prune.ts";
import { type FileOptions, loadFiles, projectOptions, stackName } from "./files.ts";
import { volumesOfNeighbours } from "./neighbours.ts";
import { findServices } from "./objects.ts";
import { previewDown } from "./preview.ts";
import { removeServices, removeStack } from "./remove.ts";
import { askOnTerminal, otherProject, sourceOf } from "./summary.ts";

/** How long the nodes may take to remove the containers that have a volume. */
const IN_USE_MS = 60_000;
/** The rest of the name of a volume that keeps a path of the compose file, or an anonymous one. */
const OF_PATH = /^[a-zA-Z0-9-]+-[0-9a-f]{6}(-sent|-\d+)?$/;
/** The end of the name of a volume with what a restore has replaced. */
const REPLACED = /\.replaced-\d{8}-\d{6}(-\d+)?$/;

type DownOptions = FileOptions & { detach?: boolean; volumes?: boolean; force?: boolean; json?: boolean };

/** `creel down` */
export function down(command: Command, bind: Bind): void {
  projectOptions(
    command.argument("[service...]", "remove only these services, and keep the rest of the stack"),
  )
    .option("-d, --detach", "do not wait until the tasks have ended")
    .option("-v, --volumes", "also remove the stack's volumes on all nodes, with their data")
    .option("--force", "do not ask before volumes, or another project's stack, are removed")
    .addOption(new Option("-y, --yes", "the same as --force").implies({ force: true }))
    .option("--json", "with --preview: print the result as one JSON document")
    .addOption(new Option("--remove-orphans").hideHelp())
    .action(bind(run));
  examples(
    command,
    "creel down",
    "creel down worker",
    "creel down --project shop",
    "creel down -v",
    "creel down --preview pr-12",
  );
}

async function run(context: Context, services: string[], o: DownOptions): Promise<void> {
  if (context.environment?.preview && services.length === 0)
    return await previewDown(context, context.environment.stack, o);
  if (o.json) throw invalid("--json is for a whole preview: name one with --preview");
  if (o.volumes && services.length > 0)
    throw invalid("--volumes is for the whole stack: remove single volumes with creel volume rm");
  if (o.volumes && o.detach)
    throw invalid("--volumes has to wait until the tasks have ended: leave out --detach");
  const files =
    o.project === undefined || (o.volumes && o.file) ? loadFiles(context, o, { namesOnly: true }) : undefined;
  const name = files ? await stackName(context, files, o.project) : validStackName(o.project!);
  if (files && o.project === undefined && !o.force) await checkProject(context, name, files);
  if (services.length > 0) {
    if (await removeServices(context, name, services, o.detach ?? false)) return;
    throw new Exit(1);
  }
  const declared = Object.entries(files?.model.volumes ?? {}).flatMap(([key, each]) =>
    each.external ? [] : (each.name ?? `${name}_${key}`),
  );
  const volumes = o.volumes ? await volumesOf(context, name, declared) : [];
  const list = volumes.map(({ Name, Node }) => `${Name} on ${Node}`).join(", ");
  if (
    volumes.length > 0 &&
    !o.force &&
    !(await confirm(`This removes stack ${name} and all data in ${list}.`))
  )
    return;
  if (!(await removeStack(context, name, o.detach ?? false))) {
    // the hook may have been meant to save their data
    for (const { Name, Node } of volumes)
      context.warn(`volume ${Name} stays: remove it with creel volume rm --node ${Node} ${Name}`);
    throw new Exit(1);
  }
  const byLine = new Map(
    volumes.map((volume) => [`Removing volume ${volume.Name} on ${volume.Node}`, volume]),
  );
  await forEachName(context, [...byLine.keys()], async (line) => {
    context.print(line);
    await removeVolume(context, byLine.get(line)!);
    return undefined;
  });
}

/** The stack may be that of another project, in a folder of the same name. */
async function checkProject({ client, warn }: Context, name: string, files: LoadedStack): Promise<void> {
  const found = await client
    .call("POST /creel/stacks/:name/paths", { params: { name }, body: { Paths: [] } })
    .catch(unlessOlderDaemon);
  const difference = otherProject(name, found?.Memory?.Source, sourceOf(files));
  if (!difference) return;
  warn(`WARNING: ${difference}`);
  await askOnTerminal(`This removes services of stack ${name}.`);
}

/** The stack's own volumes: not external ones, and none that another environment, or a service of another stack, uses. */
async function volumesOf(context: Context, stack: string, declared: string[]): Promise<ClusterVolume[]> {
  const { client, warn } = context;
  const ofNeighbours = volumesOfNeighbours(context);
  const [services, all] = await Promise.all([
    findServices(client, stack, []),
    client.call("GET /creel/volumes"),
  ]);
  const mounted = services
    .flatMap(({ Spec }) => Spec.TaskTemplate.ContainerSpec.Mounts ?? [])
    .filter(({ VolumeOptions }) => VolumeOptions?.Labels?.[STACK_LABEL] === stack)
    .map(({ Source }) => Source);
  const isOwn = (name: string) =>
    declared.includes(name) ||
    mounted.includes(name) ||
    (name.startsWith(`${stack}_`) && OF_PATH.test(name.slice(stack.length + 1)));
  const isOfStack = (name: string) => services.some(({ Spec }) => Spec.Name === name);
  for (const { Name, Node } of all)
    if (REPLACED.test(Name) && isOwn(Name.replace(REPLACED, "")))
      warn(
        `volume ${Name} stays, with the data that a restore has replaced: remove it with creel volume rm --node ${Node} ${Name}`,
      );
  return all.filter(({ Name, Services, State }) => {
    // volumes with placeholders in their names are found by their users
    if (
      State === "missing" ||
      !(
        isOwn(Name) ||
        (Name.startsWith(`${stack}_`) &&
          mounted.some((each) => isMadeFrom(each ?? "", Name)) &&
          Services.some(isOfStack))
      )
    )
      return false;
    const others = Services.filter((name) => !isOfStack(name));
    if (others.length > 0) warn(`volume ${Name} stays: service ${others.join(", ")} uses it`);
    else if (ofNeighbours.has(Name))
      warn(
        `volume ${Name} stays: environment ${ofNeighbours.get(Name)} has it too (creel volume rm removes it)`,
      );
    return others.length === 0 && !ofNeighbours.has(Name);
  });
}

const isMadeFrom = (template: string, name: string) =>
  template.includes("{{") && name.startsWith(template.slice(0, template.indexOf("{{")));

async function removeVolume({ client }: Context, { Name, NodeID }: ClusterVolume): Promise<void> {
  const end = Date.now() + IN_USE_MS;
  const remove = () =>
    client.call("DELETE /creel/volumes/:name", { params: { name: Name }, query: { node: NodeID } }).then(
      () => true,
      (error: unknown) => {
        const status = error instanceof DaemonError ? error.status : 0;
        if (status !== 404 && (status !== 409 || Date.now() > end)) throw error;
        return status === 404;
      },
    );
  await until(polled(remove), (isGone) => isGone);
}
