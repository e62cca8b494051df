import { invalid } from "@creel/shared/errors";
import { validStackName } from "@creel/shared/stack";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../../command.ts";
import type { Context } from "../../../context.ts";
import { type DryRunOptions, dryRunOption } from "../../../options/dry-run.ts";
import { parseShare } from "../../../options/share.ts";
import { collect, parseDuration } from "../../../options/values.ts";
import { waitOptions } from "../../service/wait.ts";
import { migrationOptions, refuseMigrationOptions } from "../docker/options.ts";
import { collectFiles, projectOptions } from "../files.ts";
import { pullOption } from "../images.ts";
import { acceptLossOption } from "../losses.ts";
import { findPreview } from "../preview.ts";
import { probationOption } from "../probation-option.ts";
import { reportOptions } from "../report/outcome.ts";
import { withReport } from "../report/report.ts";
import type { UpOptions } from "./options.ts";
import { runUp } from "./stages.ts";

/** Adds the options that `creel up` and `creel stack deploy` share. */
function deployOptions(command: Command): Command {
  const when = new Option(
    "--resolve-image <when>",
    "when to resolve image tags to digests; always also updates services with data",
  );
  waitOptions(command, "fail after this long without progress (default: 5m, longer for jobs and pulls)")
    .addOption(probationOption())
    .addOption(
      new Option(
        "--until-live",
        "exit as soon as the new version is live; the probation continues, and a rollback may follow",
      ).conflicts(["detach", "fromDocker"]),
    )
    .addOption(
      new Option(
        "--canary <share>",
        "send only this share of the visitors, such as 10%, to the new version until creel stack promote",
      )
        .argParser(parseShare)
        .conflicts(["now", "untilLive", "fromDocker"]),
    )
    .option(
      "--now",
      "emergency deployment: cancel earlier deployments, and skip the probation and the default rollback",
    )
    .option("--strict", "fail without deploying if a setting cannot take effect")
    .option("--build", "also build services that have both build and image")
    .option("--no-build", "do not build images")
    .option("--with-registry-auth", "send your registry credentials to the nodes that run the services")
    .addOption(when.choices(["always", "changed", "never"]))
    .option("-y, --yes", "do not ask for confirmation; this accepts no loss")
    .addOption(acceptLossOption())
    .option(
      "--overwrite <path>",
      "overwrite the cluster's copy of this directory with your local files, including deletions",
      collect,
    )
    .option(
      "--reset-path <path>",
      "forget where this bind mount is stored; its existing data is kept but no longer mounted",
      collect,
    )
    .addOption(pullOption())
    .option("--force-recreate", "recreate containers even if nothing has changed")
    .option("--scale <service=number>", "override a service's number of replicas", collect)
    .option("--prune", "remove services that are no longer in the compose file")
    .addOption(new Option("--remove-orphans").hideHelp());
  return command;
}

/** Runs a deployment and reports its outcome, or only plans it. */
function deployOrPlan(
  context: Context,
  o: UpOptions & DryRunOptions,
  run: (context: Context, o: UpOptions) => Promise<void>,
): Promise<void> {
  return o.dryRun ? run(context, { ...o, isPlan: true }) : withReport(context, o, run);
}

/** `creel up` */
export function up(command: Command, bind: Bind): void {
  deployOptions(
    projectOptions(command.argument("[service...]", "deploy only these services and their dependencies")),
  )
    .option("--from <environment>", "promote the images that this environment runs instead of building")
    .option(
      "--reset-environment",
      "forget which environment the stack belongs to, after renaming or removing it",
    )
    .option("--no-deps", "do not deploy the dependencies of the named services")
    .option(
      "--expires <duration>",
      "with --preview: remove the preview after this long (default: 7d)",
      parseDuration,
    )
    .action(
      bind((context: Context, services: string[], o: UpOptions) =>
        deployOrPlan(context, o, (each, options) => upAction(each, services, options)),
      ),
    );
  migrationOptions(
    command,
    "--from-docker",
    "migrate the running Compose project or Swarm stack from Docker, with its data",
  );
  dryRunOption(reportOptions(command));
  examples(
    command,
    "creel up",
    "creel up web",
    "creel up --json",
    "creel up --until-live",
    "creel up --canary 10%",
    "creel up --from-docker",
    "creel up --from-docker --with-connected",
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
      "--from-docker migrates the whole project: it cannot be combined with service names, --preview, --from, --now or --build",
    );
  if (!environment?.preview) {
    if (given.expires !== undefined) throw invalid("--expires requires --preview");
    return await runUp(context, services, given);
  }
  // A preview mirrors its branch, so it prunes by default. It has no visitors to protect, so it skips the probation.
  const o = { prune: services.length === 0, probation: 0, ...given };
  await runUp(context, services, o);
  if (o.json && o.outcome) o.outcome.expiresAt = (await findPreview(context, environment.stack))?.ExpiresAt;
}

/** `creel stack deploy` */
export function deploy(command: Command, bind: Bind): void {
  dryRunOption(reportOptions(deployOptions(command)))
    .argument("<stack>")
    .requiredOption(
      "-c, --compose-file <file>",
      "Compose file; later files override earlier ones",
      collectFiles,
    )
    .action(
      bind((given: Context, name: string, options: UpOptions & { composeFile: string[] }) =>
        deployOrPlan(given, options, (context, o) =>
          runUp(context, [], {
            ...o,
            file: options.composeFile,
            project: validStackName(name),
            isLikeDocker: true,
          }),
        ),
      ),
    );
  examples(command, "creel stack deploy -c compose.yaml shop", "creel stack deploy -c - shop < compose.yaml");
}
