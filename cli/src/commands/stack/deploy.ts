import type { DeployResponse } from "@creel/shared/api/stacks";
import { invalid } from "@creel/shared/errors";
import { validStackName } from "@creel/shared/stack";
import type { Command } from "commander";
import { Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import { withDependencies } from "../../compose/dependencies.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { PlaceOptions } from "../../compose/paths/places.ts";
import { applyScale } from "../../compose/scale.ts";
import type { Context } from "../../context.ts";
import { exposureProblems } from "../../machines/exposure.ts";
import { collect, parseDuration } from "../../options/values.ts";
import { planOptions, planRequests, showPlan } from "../plan/planned.ts";
import { type WaitOptions, waitFor, waitOptions } from "../service/wait.ts";
import type { BuildOptions } from "./builds.ts";
import { changeLine, plannedLine } from "./changes.ts";
import { commitOf, creditedCommit } from "./commit.ts";
import { askAboutDocker, fromDocker, inspectDocker } from "./docker/migrate.ts";
import { type MigrationOptions, migrationOptions, refuseMigrationOptions } from "./docker/options.ts";
import { loadWithEnv } from "./env-values.ts";
import {
  collectFiles,
  ENV_NAME_LABEL,
  type FileOptions,
  projectOptions,
  stackName,
  targetOf,
} from "./files.ts";
import { followDeployment } from "./follow.ts";
import { pullOption } from "./images.ts";
import { stackFilter } from "./objects.ts";
import { checkOrphans, orphansOf } from "./orphans.ts";
import { askForPaths, author, type Prepared, prepare, sendValues } from "./prepare.ts";
import { openPreview, previewBody, previewUp } from "./preview.ts";
import { probationOption } from "./probation-option.ts";
import { promote } from "./promote.ts";
import { prunes, type ScopeOptions, scopeOf, warnOfIgnored } from "./scope.ts";
import { announce, headingOf, recordOf, sourceOf, summaryLines, summaryOf } from "./summary.ts";

type UpOptions = FileOptions &
  WaitOptions &
  PlaceOptions & { yes?: boolean } & BuildOptions &
  MigrationOptions &
  ScopeOptions & {
    fromDocker?: boolean;
    scale?: string[];
    deps?: boolean;
    from?: string;
    json?: boolean;
    probation?: number;
    now?: boolean;
    expires?: number;
    /** Called when the managers have accepted the deployment. */
    onStart?(response: DeployResponse): void;
    /** The command is `stack deploy`. */
    isLikeDocker?: boolean;
  };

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
      bind(async (context: Context, services: string[], given: UpOptions) => {
        const deployIt = async (each: Context, o: UpOptions): Promise<void> => {
          if (o.expires === 0)
            throw invalid("a preview cannot be kept for ever: give --expires a time above 0");
          const stack = await loadWithEnv(each, o, { services, build: o.build });
          await run(each, await stackName(each, stack, o.project), stack, services, o, isPlan);
        };
        const { environment } = context;
        if (!given.fromDocker) refuseMigrationOptions(given, "--from-docker");
        else if (services.length > 0 || environment?.preview || given.from || given.now || given.build)
          throw invalid(
            "--from-docker takes the whole project as it runs: leave out services, --preview, --from, --now and --build",
          );
        if (!environment?.preview) {
          if (given.expires !== undefined || (given.json && !isPlan))
            throw invalid(
              `${given.expires === undefined ? "--json" : "--expires"} is for a preview: name one with --preview`,
            );
          return await deployIt(context, given);
        }
        // A preview follows its branch, and has no visitors to keep from a bad version.
        const o = { prune: services.length === 0, probation: 0, ...given };
        if (isPlan) return await deployIt(context, o);
        await previewUp(context, environment.stack, (each, onStart) => deployIt(each, { ...o, onStart }), o);
      }),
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
        const stack = await loadWithEnv(
          context,
          { file: o.composeFile, project: validStackName(name) },
          { build: o.build },
        );
        await run(context, name, stack, [], { ...o, project: name, isLikeDocker: true }, false);
      }),
    );
  examples(command, "creel stack deploy -c compose.yaml shop", "creel stack deploy -c - shop < compose.yaml");
}

async function run(
  context: Context,
  name: string,
  stack: LoadedStack,
  named: string[],
  o: UpOptions,
  isPlan: boolean,
): Promise<void> {
  const { client } = context;
  const { services } = stack.model;
  applyScale(stack.model, o.scale);
  const prune = prunes(stack, named, o);
  if (prune && named.length > 0) throw invalid("--prune is for the whole stack: name no service with it");
  const source = sourceOf(stack, context.environment);
  const [paths, heading] = await Promise.all([
    askForPaths(context, name, stack),
    headingOf(context, name, source),
  ]);
  const isTold = isPlan ? !o.json : !o.quiet && !o.isLikeDocker;
  if (isTold) (isPlan ? context.print : context.warn)(heading);
  if (!isPlan) await openPreview(context, name, stack);
  const takeover = o.fromDocker ? await inspectDocker(context, name, stack, paths, o, isPlan) : undefined;
  if (o.fromDocker && !takeover) return;
  if (!paths) {
    if (o.from !== undefined) throw invalid("for --from, all managers need release 0.3.0 or newer");
    const { deployByClient } = await import("./older-managers/deploy.ts");
    const deployIt = (each: Context) => deployByClient(each, name, stack, named, { ...o, prune });
    return await (isPlan ? planRequests(context, deployIt, o) : deployIt(context));
  }
  const keys =
    named.length === 0
      ? Object.keys(services)
      : [...(o.deps === false ? new Set(named) : withDependencies(named, services))];
  const promotion =
    o.from === undefined ? undefined : await promote(context, stack, keys, { ...o, from: o.from, isPlan });
  const commit = promotion?.built.size ? promotion.commit : (promotion?.commit ?? commitOf(stack.folder));
  const prepared = await prepare(context, name, stack, keys, takeover?.paths ?? paths, {
    ...o,
    isPlan,
    promotion,
    imported: takeover?.images,
  });
  const scope = scopeOf(context, { name, stack, named, paths }, prepared, o);
  const keepsName =
    stack.nameInEnvFile &&
    stack.nameInEnvFile !== name &&
    o.project === undefined &&
    !process.env.COMPOSE_PROJECT_NAME;
  if (keepsName) for (const { Spec } of prepared.services) Spec.Labels[ENV_NAME_LABEL] = stack.nameInEnvFile!;
  const summary = summaryOf(
    name,
    prepared,
    source,
    prune ? orphansOf(name, stack, prepared).map(({ Name }) => Name) : [],
    prune ? [] : checkOrphans(context, name, stack, prepared),
  );
  if (!isPlan && !takeover) await announce(context, isTold ? undefined : heading, summary, o);
  const [Values, Commit] = await Promise.all([sendValues(context, prepared.values), commit]);
  const request = {
    params: { name },
    body: {
      ...prepared.body,
      Record: recordOf(prepared, source, o.resetEnvironment),
      Target: targetOf(context, o),
      Values,
      ...scope,
      Timeout: o.timeout,
      Probation: o.probation,
      Now: o.now,
      AcceptOutdated: o.acceptRisks,
      Author: author(),
      Commit: takeover ? undefined : creditedCommit(context, Commit, prepared.services),
      Preview: previewBody(context, { expires: o.expires, isOpen: !isPlan }),
    },
  };

  if (takeover) return await fromDocker(context, name, { takeover, prepared, body: request.body }, o, isPlan);
  if (isPlan) {
    const plan = await client.call("POST /creel/stacks/:name/plan", request);
    const Paths = prepared.places.map(({ shown, kind, note, record }) => ({
      Path: shown,
      Kind: kind,
      Is: record.Kind,
      Note: note,
    }));
    const section = (heading: string, lines: string[]) =>
      lines.length > 0 ? [heading, ...lines.map((line) => `  ${line}`), ""] : [];
    const before = [
      ...summaryLines(summary),
      "",
      ...section(
        "Paths:",
        Paths.map(({ Path, Note }) => `${Path} ${Note}`),
      ),
      ...section("Changes:", plan.Changes.map(plannedLine)),
    ];
    return showPlan(
      context,
      Object.assign(plan, { Stack: name, Files: source.Files, Paths, ...summary }),
      o,
      { before, changes: plan.Changes.length > 0 },
    );
  }
  const told = await askAboutDocker(context, name, prepared, request.body, o);
  const response = await client.call("POST /creel/stacks/:name/deploy", request);
  o.onStart?.(response);
  const { Deployment, New, Warnings } = response;
  const waiting = { ...o, quiet: o.quiet || o.json };
  const changes = New ? Deployment.Changes : [];
  for (const warning of Warnings) if (!told.includes(warning)) context.warn(warning);
  if (o.now && !Deployment.Now && Deployment.State !== "completed")
    context.warn("WARNING: --now is ignored until the managers are upgraded");
  tellOrigins(
    context,
    prepared,
    changes.map(({ Name }) => Name),
  );
  for (const change of changes) context.print(changeLine(change));
  warnOfIgnored(context, scope, changes);
  // behind another deployment, its changes are known only when it begins
  if (changes.length === 0 && !Deployment.Behind) context.print(`Nothing to change in stack ${name}`);
  if (New || Deployment.State !== "completed")
    await followDeployment(context, New ? Deployment : { ...Deployment, Warnings: [] }, waiting);
  else await waitFor(context, await unready(context, name, prepared), waiting);
  if (!o.detach && prepared.services.some(({ Spec }) => hasRoutes(Spec)))
    for (const problem of await exposureProblems(client)) context.warn(`WARNING: ${problem}`);
}

function hasRoutes({ Labels, TaskTemplate }: Prepared["services"][number]["Spec"]): boolean {
  return Object.keys({ ...Labels, ...(TaskTemplate.ContainerSpec.Labels as object) }).some((key) =>
    key.startsWith("creel.http."),
  );
}

/** Says where the images and paths of the services that change are from. */
function tellOrigins(
  { warn }: Context,
  { services, places, lookups, objects }: Prepared,
  changed: string[],
): void {
  const changing = services.filter(({ Spec }) => changed.includes(Spec.Name));
  for (const { Spec } of changing) {
    const { Image } = Spec.TaskTemplate.ContainerSpec;
    const now = objects.services.find((each) => each.Spec.Name === Spec.Name)?.Spec.TaskTemplate.ContainerSpec
      .Image;
    if (Image !== now) lookups.tellSource(Image);
  }
  for (const place of places) {
    const isUsual = place.shown.startsWith("/") && place.note === "is mounted from the nodes";
    if (!isUsual && place.notices.length === 0 && changing.some(({ key }) => place.users.includes(key)))
      warn(`${place.shown} ${place.note}`);
  }
}

/** The ids of the services that are not as their last deployment has left them. Optional ones are only named. */
async function unready({ client, warn }: Context, name: string, { services }: Prepared): Promise<string[]> {
  const all = await client.call("GET /services", { query: { ...stackFilter(name), status: true } });
  const found = all
    .filter(({ Spec }) => services.some((each) => each.Spec.Name === Spec.Name))
    .filter(({ Spec }) => !Spec.Mode.ReplicatedJob && !Spec.Mode.GlobalJob)
    .filter(
      ({ ServiceStatus: status, UpdateStatus: update }) =>
        status?.RunningTasks !== status?.DesiredTasks || /^updating|paused$/.test(update?.State ?? ""),
    );
  const dependencies = Map.groupBy(
    services.flatMap(({ DependsOn }) => DependsOn ?? []),
    ({ Service }) => Service,
  );
  const optional = found.filter(({ Spec }) => dependencies.get(Spec.Name)?.every(({ Optional }) => Optional));
  for (const { Spec } of optional)
    warn(`WARNING: optional service ${Spec.Name} is not ready: see creel why service ${Spec.Name}`);
  return found.filter((each) => !optional.includes(each)).map(({ ID }) => ID);
}
