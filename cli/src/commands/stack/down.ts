import type { RemoveStackBody } from "@creel/shared/api/procedures";
import { invalid } from "@creel/shared/errors";
import { refuseLosses } from "@creel/shared/losses";
import { validStackName } from "@creel/shared/stack";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { type DryRunOptions, dryRunOption } from "../../options/dry-run.ts";
import { confirm } from "../../prompt.ts";
import { fetchStackPaths } from "../../rest/stack-paths.ts";
import { toDocker } from "./docker/migrate.ts";
import { type MigrationOptions, migrationOptions, refuseMigrationOptions } from "./docker/options.ts";
import { objectsToRemove, type RemovalEntry, showRemoval } from "./dry-run.ts";
import {
  type FileOptions,
  loadFiles,
  projectOptions,
  refuseUnnamedEnvironment,
  stackName,
  targetOf,
} from "./files.ts";
import { volumesOfOtherEnvironments } from "./isolation.ts";
import { acceptLossOption, askAboutLosses, type LossOptions } from "./losses.ts";
import { findPreview, previewDown, refuseAlias } from "./preview.ts";
import { planRemoval, removeStack } from "./remove.ts";
import { removeServices, servicesToRemove } from "./remove-services.ts";
import { confirmOnTerminal, otherFolderWarning, sourceOf } from "./summary.ts";

type DownOptions = FileOptions &
  MigrationOptions &
  LossOptions &
  DryRunOptions & {
    toDocker?: boolean;
    detach?: boolean;
    volumes?: boolean;
    allVolumes?: boolean;
    force?: boolean;
  };

/** `creel down` */
export function down(command: Command, bind: Bind): void {
  projectOptions(
    command.argument("[service...]", "remove only these services, and keep the rest of the stack"),
  )
    .option("-d, --detach", "do not wait for the tasks to stop")
    .option("-v, --volumes", "also remove the stack's volumes on all nodes, with their data")
    .addOption(
      new Option(
        "--all-volumes",
        "like --volumes, including those of mounted paths, those that the stack no longer declares, and kept copies of the same names",
      ).implies({ volumes: true }),
    )
    .option("--force", "do not ask before removing volumes; this accepts no loss")
    .addOption(new Option("-y, --yes", "same as --force").implies({ force: true }))
    .addOption(acceptLossOption())
    .option("--json", "with --dry-run or --preview: print JSON")
    .addOption(new Option("--remove-orphans").hideHelp())
    .action(bind(run));
  dryRunOption(command);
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
    "creel down -v --dry-run",
    "creel down --preview pr-12",
  );
}

async function run(context: Context, services: string[], o: DownOptions): Promise<void> {
  if (!o.toDocker) refuseMigrationOptions(o, "--to-docker");
  else if (services.length > 0 || o.volumes || context.environment?.preview)
    throw invalid(
      "--to-docker migrates the whole stack and keeps its volumes: it cannot be combined with service names, --volumes or --preview",
    );
  if (o.toDocker && o.dryRun) throw invalid("--to-docker does not support --dry-run");
  if (context.environment?.preview && services.length === 0)
    return await (o.dryRun ? planPreviewDown : previewDown)(context, context.environment.stack, o);
  if (o.json && !o.dryRun) throw invalid("--json requires --dry-run, or --preview without service names");
  if (o.volumes && services.length > 0)
    throw invalid("--volumes applies to the whole stack: remove individual volumes with creel volume rm");
  const files =
    o.project === undefined || (o.volumes && o.file) ? loadFiles(context, o, { namesOnly: true }) : undefined;
  const name = files ? await stackName(context, files, o.project) : validStackName(o.project!);
  await refuseUnnamedEnvironment(context, name, o);
  const project = files && o.project === undefined ? await checkProject(context, name, files, o) : {};
  if (o.toDocker) return await toDocker(context, name, { ...o, yes: o.force });
  if (services.length > 0 && o.dryRun) {
    const found = await servicesToRemove(context, name, services);
    return showRemoval(
      context,
      found.map(({ Spec }) => ({ Kind: "service", Name: Spec.Name, Stack: name })),
      o,
    );
  }
  if (services.length > 0) {
    if (await removeServices(context, name, services, o.detach ?? false)) return;
    throw new Exit(1);
  }
  const body: RemoveStackBody = {
    Target: targetOf(context, o),
    ...(o.volumes && volumeRemovalFields(context, name, files)),
    AllVolumes: o.allVolumes,
    ...project,
  };
  if (o.dryRun)
    return showRemoval(
      context,
      await objectsToRemove(context, name, await planRemoval(context, name, body)),
      o,
    );
  if (o.volumes) {
    const { Volumes, Orphans, Warnings } = await planRemoval(context, name, body);
    body.KeptVolumes = [...(body.KeptVolumes ?? []), ...Orphans];
    for (const warning of Warnings) context.warn(warning);
    const list = Volumes.map(({ Name, Node }) => `${Name} on ${Node}`).join(", ");
    if (list && !o.force && !(await confirm(`This removes stack ${name} and all data in ${list}.`))) return;
  }
  if (!(await removeStack(context, name, body, o.detach ?? false))) throw new Exit(1);
}

async function planPreviewDown(context: Context, stack: string, o: DryRunOptions): Promise<void> {
  const found = await findPreview(context, stack);
  if (!found) {
    await refuseAlias(context);
    return showRemoval(context, [], o);
  }
  const preview: RemovalEntry = { Kind: "preview", Name: found.Name, Stack: stack };
  showRemoval(context, [preview, ...(await objectsToRemove(context, stack))], o);
}

/** Lists the volumes that the compose files declare or need to retain, to supplement the managers' records. */
function volumeRemovalFields(
  context: Context,
  stack: string,
  files: LoadedStack | undefined,
): RemoveStackBody {
  const volumes = Object.entries(files?.model.volumes ?? {});
  return {
    Volumes: true,
    DeclaredVolumes:
      files && volumes.flatMap(([key, { name, external }]) => (external ? [] : (name ?? `${stack}_${key}`))),
    KeptVolumes: [
      ...volumes.flatMap(([key, { name, external }]) => (external ? (name ?? key) : [])),
      ...volumesOfOtherEnvironments(context).keys(),
    ],
  };
}

/**
 * Asks the managers whether the stack belongs to another project with the same name, also before the removal of single services.
 * Returns the fields with which they check the removal itself.
 */
async function checkProject(
  context: Context,
  name: string,
  files: LoadedStack,
  o: DownOptions,
): Promise<Pick<RemoveStackBody, "Repository" | "AcceptLosses">> {
  const { client, warn } = context;
  const source = sourceOf(files, context);
  const fields = { Repository: source.Repository, AcceptLosses: o.acceptLoss ?? [] };
  const [{ Losses = [] }, paths] = await Promise.all([
    planRemoval(context, name, fields),
    o.force ? undefined : fetchStackPaths(client, name),
  ]);
  const warning = otherFolderWarning(name, paths?.Memory.Source, source);
  if (warning) warn(`WARNING: ${warning}`);
  if (warning && !o.dryRun) await confirmOnTerminal(`This removes services of stack ${name}.`);
  const answered = await askAboutLosses(context, async () => Losses, { yes: o.force || o.dryRun });
  refuseLosses(Losses.filter(({ Name }) => !answered.includes(Name)));
  return { ...fields, AcceptLosses: [...fields.AcceptLosses, ...answered] };
}
