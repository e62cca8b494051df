import { invalid } from "@creel/shared/errors";
import { validStackName } from "@creel/shared/stack";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../../command.ts";
import type { Context } from "../../../context.ts";
import { collect, parseDuration } from "../../../options/values.ts";
import { planOptions } from "../../plan/planned.ts";
import { waitOptions } from "../../service/wait.ts";
import { migrationOptions, refuseMigrationOptions } from "../docker/options.ts";
import { collectFiles, projectOptions } from "../files.ts";
import { pullOption } from "../images.ts";
import { previewUp } from "../preview.ts";
import { probationOption } from "../probation-option.ts";
import type { UpOptions } from "./options.ts";
import { runUp } from "./stages.ts";

/** Adds the options that `creel up` and `creel stack deploy` share. */
function deployOptions(command: Command): Command {
  const when = new Option(
    "--resolve-image <when>",
    "when to look up which image a tag means (default: always)",
  );
  waitOptions(command, "give up after this time without progress (default: 5m, and more for jobs and pulls)")
    .addOption(probationOption())
    .option(
      "--now",
      "for emergencies: cancel the deployments ahead, skip the probation, and do not roll back",
    )
    .option("--build", "build also the services that name an image")
    .option("--no-build", "build nothing")
    .option("--with-registry-auth", "send your registry credentials to the nodes that run the services")
    .addOption(when.choices(["always", "changed", "never"]))
    .option("-y, --yes", "do not ask before something that is hard to undo")
    .option(
      "--overwrite <path>",
      "let your files of this sent folder replace and delete the cluster's",
      collect,
    )
    .option("--reset-path <path>", "forget what and where this path is; its data is left behind", collect)
    .addOption(pullOption())
    .option("--force-recreate", "replace the tasks even if nothing has changed")
    .option("--scale <service=number>", "replicas of a service, in place of those in the files", collect)
    .option("--prune", "remove services that are no longer in the files")
    .addOption(new Option("--remove-orphans").hideHelp());
  return command;
}

function defineUp(command: Command, bind: Bind, isPlan: boolean): void {
  deployOptions(
    projectOptions(command.argument("[service...]", "only these services, and those that they depend on")),
  )
    .option("--from <environment>", "take the very images that this environment runs, and build nothing")
    .option("--reset-environment", "the stack's environment was renamed, or is no longer one")
    .option("--no-deps", "leave the services that the named ones depend on as they are")
    .option("--expires <duration>", "with --preview: remove it after this time (default: 7d)", parseDuration)
    .action(
      bind((context: Context, services: string[], o: UpOptions) =>
        upAction(context, services, { ...o, isPlan }),
      ),
    );
  migrationOptions(
    command,
    "--from-docker",
    "migrate the running Compose project or Swarm stack from Docker, with its data",
  );
  if (!isPlan)
    command.option("--json", "with --preview: print its address and the result as one JSON document");
  examples(
    command,
    "creel up",
    "creel up web",
    "creel up --from-docker",
    "creel up -e production --from staging",
    "creel up --preview pr-12",
    "creel up -f compose.yaml -f production.yaml --project shop --prune",
  );
}

async function upAction(context: Context, services: string[], given: UpOptions): Promise<void> {
  const { environment } = context;
  if (!given.fromDocker) refuseMigrationOptions(given, "--from-docker");
  else if (services.length > 0 || environment?.preview || given.from || given.now || given.build)
    throw invalid(
      "--from-docker takes the whole project as it runs: leave out services, --preview, --from, --now and --build",
    );
  if (!environment?.preview) {
    if (given.expires !== undefined || (given.json && !given.isPlan))
      throw invalid(
        `${given.expires === undefined ? "--json" : "--expires"} is for a preview: name one with --preview`,
      );
    return await runUp(context, services, given);
  }
  // A preview follows its branch, and has no visitors to keep from a bad version.
  const o = { prune: services.length === 0, probation: 0, ...given };
  if (o.isPlan) return await runUp(context, services, o);
  await previewUp(context, environment.stack, (each, onStart) => runUp(each, services, { ...o, onStart }), o);
}

/** `creel up` */
export const up = (command: Command, bind: Bind): void => defineUp(command, bind, false);

/** `creel plan up` */
export function planUp(command: Command, bind: Bind): void {
  defineUp(command, bind, true);
  planOptions(command);
}

/** `creel stack deploy` */
export function deploy(command: Command, bind: Bind): void {
  deployOptions(command)
    .argument("<stack>")
    .requiredOption(
      "-c, --compose-file <path>",
      "compose file; later files override earlier ones; - for standard input",
      collectFiles,
    )
    .action(
      bind(async (context: Context, name: string, o: UpOptions & { composeFile: string[] }) => {
        await runUp(context, [], {
          ...o,
          file: o.composeFile,
          project: validStackName(name),
          isLikeDocker: true,
        });
      }),
    );
  examples(command, "creel stack deploy -c compose.yaml shop", "creel stack deploy -c - shop < compose.yaml");
}
