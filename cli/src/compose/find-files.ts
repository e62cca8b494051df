// Locates a project's compose files and env files by the rules of docker compose.
import { existsSync } from "node:fs";
import { delimiter, dirname, join, relative, resolve } from "node:path";
import { invalid } from "@creel/shared/errors";
import { readText } from "@creel/shared/text";
import { readFileOrStdin } from "../options/files.ts";
import { COMPOSE_FILES } from "../project-files.ts";
import { parseEnvFile, withoutEnvComments } from "./env-file.ts";
import type { Environment } from "./environment.ts";
import { Problems } from "./problems.ts";

const overrideOf = (file: string): string => file.replace(/(\.ya?ml)$/, ".override$1");

type SearchContext = Pick<Environment, "env" | "folder">;

/** The files of a project. */
export interface FoundFiles {
  paths: string[];
  /** The project directory, if it overrides the first file's directory. */
  folder: string | undefined;
  /** Env files that replace `.env`. */
  envFiles: string[] | undefined;
  /** The working directory's `.env`, if it applies in addition to the one next to the first compose file. */
  ownEnvFile: string | undefined;
  warnings: string[];
}

/** Finds the files from the command line options, else from COMPOSE_FILE (environment or `.env`), else by their default names. */
export function findFiles(
  given: { file?: string[]; envFile?: string[]; projectDirectory?: string },
  context: SearchContext,
): FoundFiles {
  const folder =
    given.projectDirectory === undefined ? undefined : resolve(context.folder, given.projectDirectory);
  if (folder && !existsSync(folder)) throw invalid(`the project's folder ${folder} does not exist`);
  const ownEnvFile = resolve(folder ?? context.folder, ".env");
  const { COMPOSE_ENV_FILES: named, COMPOSE_DISABLE_ENV_FILE: disabled } = context.env;
  const defaultEnvFiles = isTrue(disabled) ? [] : undefined;
  const envFiles = given.envFile ?? (named ? named.split(",").map((path) => path.trim()) : defaultEnvFiles);
  const found: FoundFiles = {
    paths: given.file ?? [],
    folder,
    envFiles,
    ownEnvFile: undefined,
    warnings: [],
  };
  if (given.file) return found;
  const variables = { ...variablesIn(envFiles ?? [ownEnvFile], context), ...context.env };
  if (variables.COMPOSE_FILE) {
    const paths = variables.COMPOSE_FILE.split(variables.COMPOSE_PATH_SEPARATOR || delimiter);
    return { ...found, paths, ownEnvFile: envFiles ? undefined : ownEnvFile };
  }
  const { paths, warnings } = findByName(folder ?? context.folder);
  // docker compose reads it too, but a subdirectory's `.env` often has values that are not meant for the cluster.
  if (!folder && !envFiles && dirname(paths[0] ?? "") !== context.folder && existsSync(ownEnvFile))
    warnings.push(
      "the .env in this directory is ignored in favour of the one next to the compose file: to use both, pass each with --env-file",
    );
  return { ...found, paths: paths.map((path) => relative(context.folder, path)), warnings };
}

/** Parses a boolean variable of docker compose. */
export function isTrue(value: string | undefined): boolean {
  return /^(1|t|true|y|yes)$/i.test(value?.trim() ?? "");
}

function variablesIn(paths: string[], { env, folder }: SearchContext): Record<string, string | null> {
  const variables: Record<string, string | null> = {};
  for (const path of paths) {
    let data: Buffer;
    try {
      data = readFileOrStdin(path === "-" ? path : resolve(folder, path));
    } catch {
      // reported when the stack is loaded, as are mistakes in the file
      continue;
    }
    const found = readText(data, withoutEnvComments());
    const lookup = (name: string) => env[name] ?? variables[name] ?? undefined;
    if ("text" in found)
      for (const [name, value] of parseEnvFile(path, found.text, lookup, new Problems()))
        variables[name] = value;
  }
  return variables;
}

/** Finds the compose file in a directory or its nearest ancestor, and its override file, preferring one with a matching name. */
function findByName(folder: string): Pick<FoundFiles, "paths" | "warnings"> {
  const existing = (names: string[]) => [...new Set(names)].filter((name) => existsSync(join(folder, name)));
  const files = existing(COMPOSE_FILES);
  const [first] = files;
  if (first === undefined) {
    if (dirname(folder) === resolve(folder))
      throw invalid(`no ${COMPOSE_FILES[0]} in this folder or its parents: name the files with -f`);
    return findByName(dirname(folder));
  }
  const choices = [files, existing([first, ...COMPOSE_FILES].map(overrideOf))];
  return {
    paths: choices.flatMap((names) => names.slice(0, 1)).map((name) => join(folder, name)),
    warnings: choices.flatMap(([taken, ...others]) =>
      others.length > 0 ? `using ${taken} and ignoring ${others.join(" and ")}: to choose, use -f` : [],
    ),
  };
}
