// Applies `-e` and `--preview` to a command's context.

import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { fullName } from "../../command.ts";
import { type Context, makeContext } from "../../context.ts";
import { ALL_PREVIEWS, allPreviews, environmentNamed, previewNamed } from "../../environments/file.ts";
import { errorText } from "../../error.ts";
import type { GlobalOptions } from "../../global-options.ts";
import { ENVIRONMENTS_FILE } from "../../project-files.ts";
import { describeEnvironment, type StackEnvironment } from "../../stack-environment.ts";
import type { FileOptions } from "./files.ts";

/** Options that cannot be combined with an environment, which defines them itself. */
const CONFLICTING_OPTIONS = {
  file: "--file",
  composeFile: "--compose-file",
  project: "--project",
  projectDirectory: "--project-directory",
  envFile: "--env-file",
} as const;

const DEPLOY_COMMANDS = ["creel up", "creel stack deploy", "creel stack promote", "creel stack rollback"];

/** Returns the context for the environment or preview selected before or after the command name. */
export async function enterEnvironment(context: Context, command: Command): Promise<Context> {
  try {
    return resolveContext(context, command);
  } catch (error) {
    const { json, preview, environment } = {
      ...context.globalOptions,
      ...command.opts<GlobalOptions & { json?: boolean }>(),
    };
    const name = fullName(command).replace(" compose ", " ");
    const hasResult = DEPLOY_COMMANDS.includes(name) || (name === "creel down" && preview !== undefined);
    if (json && hasResult)
      context.print(
        JSON.stringify({ Name: preview ?? environment, Result: "failed", Error: errorText(error) }),
      );
    throw error;
  }
}

function resolveContext(context: Context, command: Command): Context {
  const own = command.opts<FileOptions & { composeFile?: string[] } & GlobalOptions>();
  const { host, context: chosen } = context.globalOptions;
  const environment = selectedEnvironment(command, context.globalOptions);
  const subject = describeEnvironment(environment);
  const usesComposeFiles = command.options.some(
    ({ long }) => long === "--project" || long === "--compose-file",
  );
  const [, replaced] =
    Object.entries(CONFLICTING_OPTIONS).find(
      ([key]) => own[key as keyof typeof CONFLICTING_OPTIONS] !== undefined,
    ) ?? [];
  if (usesComposeFiles && replaced)
    throw invalid(`${subject} defines its own stack and files: omit ${replaced}`);
  const wanted = environment.context;
  if (wanted !== undefined && (host !== undefined || (chosen ?? wanted) !== wanted))
    throw invalid(
      `${subject} uses the context ${wanted}: omit ${host === undefined ? "--context" : "--host"}`,
    );
  return contextOf(environment, context);
}

function selectedEnvironment(command: Command, before: GlobalOptions): StackEnvironment {
  const own = command.opts<GlobalOptions>();
  const [name, preview] = (["environment", "preview"] as const).map((key) => {
    const [first, second] = [before[key], own[key]];
    if (first !== undefined && second !== undefined && first !== second)
      throw invalid(`conflicting ${key}s ${first} and ${second}: specify only one`);
    return first ?? second;
  });
  const folder = process.cwd();
  if (preview !== undefined && name !== undefined)
    throw invalid(`previews have their own section in ${ENVIRONMENTS_FILE}: omit --environment ${name}`);
  if (preview !== undefined) return previewNamed(preview, folder);
  const selectsAllPreviews =
    name === ALL_PREVIEWS && ["env", "preview"].includes(command.parent?.name() ?? "");
  return (selectsAllPreviews ? allPreviews(folder) : undefined) ?? environmentNamed(name ?? "", folder);
}

/** A context whose client talks to the cluster of this environment. */
export function contextOf(environment: StackEnvironment, { program }: Context): Context {
  const given = program.opts<GlobalOptions>();
  const { context } = environment;
  return makeContext(context === undefined ? given : { context }, program, environment);
}
