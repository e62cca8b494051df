import type { Command } from "commander";
import { Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { StackSpecs } from "../../compose/convert/specs.ts";
import { stackSpecs } from "../../compose/convert/stack.ts";
import { removeHostAccess } from "../../compose/host-access.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { invalid } from "../../invalid.ts";
import { booleanOptions, collect } from "../../options/values.ts";
import { type WaitOptions, waitFor, waitOptions } from "../service/wait.ts";
import { applyStack } from "./apply.ts";
import { collectFiles, type FileOptions, loadFiles, stackName, validStackName } from "./files.ts";
import type { ImageOptions } from "./images.ts";
import { removeStack } from "./remove.ts";

type UpOptions = FileOptions & WaitOptions & ImageOptions & { project?: string; prune?: boolean };

/** Adds the options that select a stack's files. */
function fileOptions(command: Command): Command {
  return command
    .option(
      "-f, --file <path>",
      "compose file; later files override earlier ones; - for standard input",
      collectFiles,
    )
    .option("--profile <name>", "also deploy services of this profile", collect);
}

/** Adds the options for the images of a stack's services. */
function imageOptions(command: Command): Command {
  const when = new Option(
    "--resolve-image <when>",
    "when to look up which image a tag means (default: always)",
  );
  return command
    .option("--with-registry-auth", "send your registry credentials to the nodes that run the services")
    .addOption(when.choices(["always", "changed", "never"]));
}

export function up(command: Command, bind: Bind): void {
  booleanOptions(imageOptions(waitOptions(fileOptions(command))), "prune")
    .option(
      "-p, --project <name>",
      "name of the stack (default: from the file, or the name of its directory)",
    )
    .option("--prune", "remove services that are no longer in the files")
    .action(
      bind(async (context: Context, o: UpOptions) => {
        const stack = loadFiles(context, o);
        await run(context, stackName(stack, o.project), stack, o);
      }),
    );
  examples(command, "creel up", "creel up -f compose.yaml -f production.yaml --project shop --prune");
}

export function deploy(command: Command, bind: Bind): void {
  booleanOptions(imageOptions(waitOptions(command)), "prune")
    .argument("<stack>")
    .requiredOption(
      "-c, --compose-file <path>",
      "compose file; later files override earlier ones; - for standard input",
      collectFiles,
    )
    .option("--prune", "remove services that are no longer in the files")
    .action(
      bind(async (context: Context, name: string, o: UpOptions & { composeFile: string[] }) => {
        await run(context, validStackName(name), loadFiles(context, { file: o.composeFile }), o);
      }),
    );
  examples(command, "creel stack deploy -c compose.yaml shop", "creel stack deploy -c - shop < compose.yaml");
}

async function run(context: Context, name: string, stack: LoadedStack, o: UpOptions): Promise<void> {
  const { Swarm } = await context.client.get<{ Swarm: { ControlAvailable: boolean } }>("/info");
  if (!Swarm.ControlAvailable)
    throw invalid(
      "this node is not a manager: create a cluster with creel swarm init, or connect to a manager with -H",
    );
  const specs = stackSpecs(name, stack);
  await dropHostAccess(context, specs);
  const { changed, ids } = await applyStack(context, specs, o);
  if (context.planning) return;
  if (!changed) context.print(`Nothing to change in stack ${name}`);
  await waitFor(context, ids, o);
}

/** Ignores options that the cluster does not allow, with a warning. */
async function dropHostAccess(context: Context, specs: StackSpecs): Promise<void> {
  const { Spec } = await context.client.get<{ Spec: { ServiceConfig?: { AllowHostAccess?: boolean } } }>(
    "/swarm",
  );
  const removed = Spec.ServiceConfig?.AllowHostAccess ? [] : removeHostAccess(specs);
  if (removed.length > 0)
    context.warn(
      `Ignoring options that give access to the nodes (${removed.join(", ")}): allow them with creel swarm update --host-access=true`,
    );
}

export function down(command: Command, bind: Bind): void {
  booleanOptions(fileOptions(command), "detach")
    .option(
      "-p, --project <name>",
      "name of the stack (default: from the file, or the name of its directory)",
    )
    .option("-d, --detach", "do not wait until the tasks have ended")
    .action(
      bind(async (context: Context, o: UpOptions) => {
        const name = o.project ?? stackName(loadFiles(context, o), undefined);
        await removeStack(context, validStackName(name), o.detach ?? false);
      }),
    );
  examples(command, "creel down", "creel down --project shop");
}
