import type { RemoveStackBody } from "@creel/shared/api/procedures";
import { invalid } from "@creel/shared/errors";
import { validStackName } from "@creel/shared/stack";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { Exit, unlessOlderDaemon } from "../../error.ts";
import { confirm } from "../prune.ts";
import { toDocker } from "./docker/migrate.ts";
import { type MigrationOptions, migrationOptions, refuseMigrationOptions } from "./docker/options.ts";
import {
  type FileOptions,
  loadFiles,
  projectOptions,
  refuseUnnamedEnvironment,
  stackName,
  targetOf,
} from "./files.ts";
import { volumesOfNeighbours } from "./neighbours.ts";
import { previewDown } from "./preview.ts";
import { planRemoval, removeStack } from "./remove.ts";
import { removeServices } from "./remove-services.ts";
import { askOnTerminal, otherProject, sourceOf } from "./summary.ts";

type DownOptions = FileOptions &
  MigrationOptions & {
    toDocker?: boolean;
    detach?: boolean;
    volumes?: boolean;
    force?: boolean;
    json?: boolean;
  };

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
  migrationOptions(
    command,
    "--to-docker",
    "copy the data back to Docker's volumes, and start Docker's containers again",
  );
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
  if (!o.toDocker) refuseMigrationOptions(o, "--to-docker");
  else if (services.length > 0 || o.volumes || context.environment?.preview)
    throw invalid(
      "--to-docker is for a whole stack, and keeps its volumes: leave out services, --volumes and --preview",
    );
  if (context.environment?.preview && services.length === 0)
    return await previewDown(context, context.environment.stack, o);
  if (o.json) throw invalid("--json is for a whole preview: name one with --preview");
  if (o.volumes && services.length > 0)
    throw invalid("--volumes is for the whole stack: remove single volumes with creel volume rm");
  const files =
    o.project === undefined || (o.volumes && o.file) ? loadFiles(context, o, { namesOnly: true }) : undefined;
  const name = files ? await stackName(context, files, o.project) : validStackName(o.project!);
  await refuseUnnamedEnvironment(context, name, o);
  if (files && o.project === undefined && !o.force) await checkProject(context, name, files);
  if (o.toDocker) return await toDocker(context, name, { ...o, yes: o.force });
  if (services.length > 0) {
    if (await removeServices(context, name, services, o.detach ?? false)) return;
    throw new Exit(1);
  }
  const body = { Target: targetOf(context, o), ...(o.volumes && volumeChoice(context, name, files)) };
  if (o.volumes) {
    const { Volumes, Warnings } = await planRemoval(context, name, body);
    for (const warning of Warnings) context.warn(warning);
    const list = Volumes.map(({ Name, Node }) => `${Name} on ${Node}`).join(", ");
    if (list && !o.force && !(await confirm(`This removes stack ${name} and all data in ${list}.`))) return;
  }
  if (!(await removeStack(context, name, body, o.detach ?? false))) throw new Exit(1);
}

/** What the files add to the managers' records of the stack's volumes. */
function volumeChoice(context: Context, stack: string, files: LoadedStack | undefined): RemoveStackBody {
  const volumes = Object.entries(files?.model.volumes ?? {});
  return {
    Volumes: true,
    DeclaredVolumes: volumes.flatMap(([key, { name, external }]) =>
      external ? [] : (name ?? `${stack}_${key}`),
    ),
    KeptVolumes: [
      ...volumes.flatMap(([key, { name, external }]) => (external ? (name ?? key) : [])),
      ...volumesOfNeighbours(context).keys(),
    ],
  };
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
