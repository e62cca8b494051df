// Determines which stack a command targets, and loads its compose files.

import { join } from "node:path";
import type { StackTarget } from "@creel/shared/api/stack-records";
import { CreelError, invalid } from "@creel/shared/errors";
import { factsIn } from "@creel/shared/service-facts";
import { validStackName } from "@creel/shared/stack";
import type { Command } from "commander";
import type { Environment } from "../../compose/environment.ts";
import { findFiles } from "../../compose/find-files.ts";
import { type LoadedStack, type LoadOptions, loadStack, projectName } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { loadEnvironment, throwIfEnvironmentsDefined } from "../../environments/load.ts";
import { environmentOption } from "../../environments/option.ts";
import { UnnamedEnvironment } from "../../error.ts";
import { readFileOrStdin } from "../../options/files.ts";
import { collect } from "../../options/values.ts";
import { stackFilter } from "./objects.ts";
import { workstationOf } from "./workstation.ts";

/** Options that select a stack and its files. */
export interface FileOptions {
  file?: string[];
  profile?: string[];
  envFile?: string[];
  project?: string;
  projectDirectory?: string;
  /** Overrides access to local files and environment variables. */
  machine?: Partial<Environment>;
  /** Only for `creel up`. */
  resetEnvironment?: boolean;
}

/** Collects file names, from several options or separated by commas. */
export function collectFiles(value: string, before: string[] | undefined): string[] {
  return [...(before ?? []), ...value.split(",").filter((path) => path !== "")];
}

/** Adds the options that select a stack. `fileFlags`: for commands whose -f means something else. */
export function projectOptions(command: Command, fileFlags = "-f, --file"): Command {
  return environmentOption(command)
    .option(`${fileFlags} <file>`, "Compose file; later files override earlier ones", collectFiles)
    .option(
      "-p, --project <name>",
      "project (stack) name; also --project-name (default: from the file or its directory)",
    )
    .option(
      "--project-directory <dir>",
      "base directory for relative paths (default: the first file's directory)",
    )
    .option("--profile <name>", "enable a Compose profile", collect)
    .option(
      "--env-file <file>",
      "env file for variable interpolation (default: the project's .env)",
      collect,
    );
}

/** Reads the stack's files and prints warnings. */
export function loadFiles(context: Context, o: FileOptions, more: LoadOptions = {}): LoadedStack {
  if (context.environment) {
    const stack = loadEnvironment(context.environment, { profiles: o.profile, ...more });
    if (!more.namesOnly) for (const warning of stack.warnings) context.warn(warning);
    return stack;
  }
  if (!o.file) throwIfEnvironmentsDefined(o.projectDirectory);
  const { env, folder: cwd } = workstationOf(context);
  const { paths, folder, envFiles, ownEnvFile, warnings } = findFiles(o, { env, folder: cwd });
  const stack = loadStack(
    paths,
    { read: readFileOrStdin, env, folder: cwd, ...o.machine },
    { profiles: o.profile ?? [], project: o.project, folder, envFiles, ownEnvFile, ...more },
  );
  if (!more.namesOnly) for (const warning of [...warnings, ...stack.warnings]) context.warn(warning);
  const isNameFromOtherFile = ownEnvFile ? ownEnvFile !== join(stack.folder, ".env") : envFiles !== o.envFile;
  return { ...stack, isNameFromOtherFile };
}

/** Resolves the stack name from the selected environment, `--project` or the compose files. */
export async function projectOf(context: Context, o: FileOptions): Promise<string> {
  const stack = await uncheckedProjectOf(context, o);
  await refuseUnnamedEnvironment(context, stack, o);
  return stack;
}

/** Describes how the stack was selected, so that the managers can validate the choice. */
export function targetOf(context: Context, { project }: FileOptions): StackTarget {
  const { environment } = context;
  if (environment) return environment.preview ? {} : { Environment: environment.name };
  return { Inferred: project === undefined && !workstationOf(context).env.COMPOSE_PROJECT_NAME };
}

/** Throws if an inferred stack name belongs to an environment in the cluster, as can happen on a branch without creel.yaml. */
export async function refuseUnnamedEnvironment(
  context: Context,
  stack: string,
  o: FileOptions,
): Promise<void> {
  if (!targetOf(context, o).Inferred || o.resetEnvironment) return;
  const all = await context.client.call("GET /creel/projects", { query: { stack } });
  const environment = all.find((each) => each.Stack === stack && !("ExpiresAt" in each))?.Name;
  if (environment !== undefined)
    throw new UnnamedEnvironment(new CreelError("environment_not_named", { stack, environment }).message);
}

/** {@link projectOf} without the check for an unnamed environment. */
export async function uncheckedProjectOf(context: Context, o: FileOptions): Promise<string> {
  const { environment } = context;
  if (environment && (o.project ?? environment.stack) !== environment.stack)
    throw invalid(`environment ${environment.name} uses the stack ${environment.stack}, not ${o.project}`);
  if (environment) return environment.stack;
  return o.project === undefined
    ? await stackName(context, loadFiles(context, o, { namesOnly: true }), undefined)
    : validStackName(o.project);
}

/**
 * Takes the stack name from the command line, the environment, `.env`, the compose file or its directory. A stack that runs
 * under the default name although `.env` has another keeps its name, because renaming would disconnect it from its volumes. It
 * is recognized by having no recorded deployments, by the `project` fact of its services, or by `isNameFromOtherFile`.
 */
export async function stackName(
  context: Context,
  stack: LoadedStack,
  given: string | undefined,
): Promise<string> {
  const { client, warn, environment } = context;
  if (environment) return environment.stack;
  if (given === undefined) throwIfEnvironmentsDefined(stack.folder);
  const chosen = given ?? (workstationOf(context).env.COMPOSE_PROJECT_NAME || undefined);
  const [defaultName, envFileName] = [projectName(stack), stack.nameInEnvFile];
  if (chosen !== undefined) return validStackName(chosen);
  if (envFileName === undefined) return validStackName(defaultName);
  if (envFileName === defaultName || defaultName === "") return validStackName(envFileName);
  const servicesOf = (name: string) => client.call("GET /services", { query: stackFilter(name) });
  const services = await servicesOf(defaultName);
  if (services.length === 0 || (await servicesOf(envFileName)).length > 0) return validStackName(envFileName);
  const history = await client.call("GET /creel/deployments", { query: { stack: defaultName } });
  const hasKeptName = services.some(({ Spec }) => factsIn(Spec.Labels).project === envFileName);
  if (history.length > 0 && !hasKeptName && !stack.isNameFromOtherFile) return validStackName(envFileName);
  warn(
    `.env names the stack ${envFileName}, but it was deployed as ${defaultName} and keeps that name: for a second stack, use --project ${envFileName}`,
  );
  return defaultName;
}
