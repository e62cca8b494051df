// What `-e` does to a command.
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Context, makeContext } from "../../context.ts";
import { environmentNamed } from "../../environments/file.ts";
import type { GlobalOptions } from "../../global-options.ts";
import type { StackEnvironment } from "../../stack-environment.ts";
import type { FileOptions } from "./files.ts";

/** The options that an environment stands for. */
const REPLACED = {
  file: "--file",
  composeFile: "--compose-file",
  project: "--project",
  projectDirectory: "--project-directory",
  envFile: "--env-file",
} as const;

/** The context of a command that names an environment, before or after its own name. */
export async function enterEnvironment(context: Context, command: Command): Promise<Context> {
  const own = command.opts<FileOptions & { composeFile?: string[]; environment?: string }>();
  const { environment: before, host, context: chosen } = context.globalOptions;
  const name = own.environment ?? before ?? "";
  if (before !== undefined && before !== name)
    throw invalid(`two environments are named, ${before} and ${name}: leave one out`);
  const environment = environmentNamed(name, process.cwd());
  const isAboutFiles = command.options.some(({ long }) => long === "--project" || long === "--compose-file");
  const [, replaced] =
    Object.entries(REPLACED).find(([key]) => own[key as keyof typeof REPLACED] !== undefined) ?? [];
  if (isAboutFiles && replaced)
    throw invalid(`environment ${name} has its own stack and files: leave out ${replaced}`);
  const wanted = environment.context;
  if (wanted !== undefined && (host !== undefined || (chosen ?? wanted) !== wanted))
    throw invalid(
      `environment ${name} is on the context ${wanted}: leave out ${host === undefined ? "--context" : "--host"}`,
    );
  return contextOf(environment, context);
}

/** A context whose client talks to the cluster of this environment. */
export function contextOf(environment: StackEnvironment, { program }: Context): Context {
  const given = program.opts<GlobalOptions>();
  const { context } = environment;
  return makeContext(context === undefined ? given : { context }, program, environment);
}
