import { basename, resolve } from "node:path";
import type { Fallback } from "@creel/shared/api/stacks";
import { placeholderFor } from "@creel/shared/env-placeholders";
import { checkModel } from "./check.ts";
import { checkClusterValues } from "./cluster-values.ts";
import { type Contents, readContents } from "./contents.ts";
import { withDependencies } from "./dependencies.ts";
import type { Environment } from "./environment.ts";
import { takeFallbacks } from "./fallbacks.ts";
import type { Model, Service } from "./model.ts";
import { didYouMean, Problems, type SourcePosition } from "./problems.ts";
import { type LoaderState, normalizeStackName, Project } from "./project.ts";
import { ignoredText } from "./read/schema.ts";
import { overriddenByEnvFiles, passStoredVariables } from "./stored-env.ts";
import type { Lookup } from "./variables.ts";

export interface LoadOptions {
  /**
   * Skips variable substitution. Values with variables may then be strings instead of their type, so the model is only for
   * printing.
   */
  raw?: boolean;
  /** Profiles whose services are included; by default those of COMPOSE_PROFILES. */
  profiles?: string[];
  /** Services to include regardless of their profiles, along with their dependencies. */
  services?: string[];
  /** The stack's name, if the command line has it. */
  project?: string | undefined;
  /** The base of relative paths, in place of the first file's folder. */
  folder?: string | undefined;
  /** Env files that replace `.env`. */
  envFiles?: string[] | undefined;
  /** An env file that takes precedence over `.env`. */
  ownEnvFile?: string | undefined;
  /** Also build services that have an `image`. */
  build?: boolean | undefined;
  /** Leaves out the data of secrets and configs, and the files that services name. */
  namesOnly?: boolean;
  /** Variables whose values are stored in the cluster. They expand to placeholders, overriding any local value. */
  clusterValues?: ReadonlySet<string>;
}

/** A stack after reading its files. */
export interface LoadedStack extends Pick<LoaderState, "localPaths" | "variables" | "lookedUp"> {
  model: Model;
  contents: Contents;
  /** The compose files, as the user names them. */
  files: string[];
  /** The folder of the first file. */
  folder: string;
  /** COMPOSE_PROJECT_NAME, if `.env` has it. */
  nameInEnvFile: string | undefined;
  /** Whether that name is from a file other than the `.env` beside the compose file or one of `--env-file`. */
  isNameFromOtherFile?: boolean;
  /** The stacks whose values the managers put in place of the placeholders. */
  valuesFrom?: string[];
  /** The cluster's variables that the files do not use. Reliable only if all services were loaded. */
  unusedValues: string[];
  /** The cluster's variables for which a service's `env_file` has another value. */
  overriddenValues: { key: string; variable: string }[];
  /** The paths under `env_file` of the active services. */
  serviceEnvFiles: string[];
  /** The ports that the files publish, but the environment does not. */
  unpublished?: string[];
  /** By service: the keys that use an unset variable. */
  fallbacks?: ReadonlyMap<string, Fallback[]>;
  /** Looks up a variable as interpolation does. */
  lookup: Lookup;
  /** The services that the files have, but whose profiles are not selected. */
  inactive: string[];
  /** Source positions by key path, such as services.web.ports[0]. */
  positions: ReadonlyMap<string, SourcePosition>;
  warnings: string[];
  /** Warnings for invalid keys that are ignored, by key path. */
  ignored: Map<string, string>;
}

/** Reads a stack's files and merges them in order. Throws one error with all problems, by file, line and key. */
export function loadStack(paths: string[], environment: Environment, o: LoadOptions = {}): LoadedStack {
  const problems = new Problems();
  try {
    return readStack(paths, environment, o, problems);
  } catch (error) {
    const known = o.clusterValues ?? new Set();
    if (!o.namesOnly || problems.missing.isSubsetOf(known)) throw error;
    try {
      // The missing variables may be cluster values, which names cannot depend on: retry with placeholders.
      return loadStack(paths, environment, { ...o, clusterValues: problems.missing.union(known) });
    } catch {
      // The retry failed too, for example because a name uses such a variable. Report the original error.
      throw error;
    }
  }
}

function readStack(
  paths: string[],
  environment: Environment,
  o: LoadOptions,
  problems: Problems,
): LoadedStack {
  const stored = [...(o.clusterValues ?? [])].filter((name) => !name.startsWith("COMPOSE_"));
  const placeholders = stored.map((name) => [name, placeholderFor(name)]);
  const sources: LoaderState = {
    environment: { ...environment, env: { ...environment.env, ...Object.fromEntries(placeholders) } },
    problems,
    raw: o.raw ?? false,
    variables: new Map(),
    lookedUp: new Set(),
    positions: new Map(),
    localPaths: new Map(),
    count: 0,
  };
  const project = new Project(sources, {
    paths,
    folder: o.folder,
    envFiles: o.envFiles?.map((path) => (path === "-" ? path : resolve(environment.folder, path))),
    ownEnvFile: o.ownEnvFile,
    name: o.project,
  });
  const all = project.read();
  problems.throwIfAny();
  const services = activeServices(all.services ?? {}, project, o, problems);
  dropMalformedBuilds(services, o, problems);
  problems.throwIfAny();
  const needed = o.services?.length ? withDependencies(o.services, services) : undefined;
  const model: Model = {
    ...all,
    services: o.raw || o.namesOnly ? services : project.withEnvFiles(services, needed),
    networks: all.networks ?? {},
    volumes: all.volumes ?? {},
    secrets: all.secrets ?? {},
    configs: all.configs ?? {},
  };
  const fallbacks = takeFallbacks(model);
  const { positions, localPaths, variables } = sources;
  const isIncomplete = o.namesOnly || variables.size > 0;
  const contents: Contents = isIncomplete
    ? { secrets: new Map(), configs: new Map() }
    : readContents(model, positions, environment.read, project.lookupFor, problems, needed);
  if (!isIncomplete) checkModel(model, positions, problems, Object.keys(all.services ?? {}));
  const passed = isIncomplete ? [] : passStoredVariables(model, stored, positions, problems);
  // Only active services have looked up their bare names and secrets.
  const used = [
    ...sources.lookedUp,
    ...passed,
    ...Object.values(all.services ?? {}).flatMap(({ environment = {} }) =>
      Object.keys(environment).filter((name) => environment[name] === null),
    ),
    ...[model.secrets, model.configs].flatMap((files) =>
      Object.values(files).map((file) => file.environment),
    ),
  ];
  if (placeholders.length > 0) checkClusterValues(model, contents.secrets, positions, problems);
  problems.throwIfAny();
  const nameInEnvFile = project.fromEnvFile("COMPOSE_PROJECT_NAME") || undefined;
  return {
    model,
    contents,
    files: paths,
    folder: project.folder,
    nameInEnvFile,
    unusedValues: stored.filter((name) => !used.includes(name)),
    overriddenValues: overriddenByEnvFiles(services, model.services, stored),
    serviceEnvFiles: Object.values(services).flatMap(({ env_file = [] }) => env_file.map(({ path }) => path)),
    fallbacks,
    lookedUp: sources.lookedUp,
    lookup: project.lookup,
    inactive: Object.keys(all.services ?? {}).filter((key) => !Object.hasOwn(services, key)),
    positions,
    localPaths,
    variables,
    warnings: [...problems.warnings],
    ignored: problems.ignored,
  };
}

/**
 * Removes invalid `build` sections. That is only a warning if the service's image can be deployed, as earlier releases allowed.
 */
function dropMalformedBuilds(services: Record<string, Service>, o: LoadOptions, problems: Problems): void {
  for (const [name, { build, ...rest }] of Object.entries(services)) {
    if (build?.error === undefined) continue;
    if (!rest.image || o.build) problems.add(undefined, "", build.error);
    else problems.ignore(`services.${name}.build`, ignoredText(`services.${name}.build`, build.error));
    services[name] = rest;
  }
}

function activeServices(
  all: Record<string, Service>,
  project: Project,
  o: LoadOptions,
  problems: Problems,
): Record<string, Service> {
  const { profiles: given = [], services: named = [] } = o;
  // COMPOSE_PROFILES from the environment adds to --profile; from .env it applies only without --profile.
  const byDefault =
    project.fromEnvironment("COMPOSE_PROFILES") ??
    (given.length > 0 ? "" : project.fromEnvFile("COMPOSE_PROFILES"));
  const profiles = [...given, ...(byDefault ?? "").split(",").map((name) => name.trim())];
  const known = [...new Set(Object.values(all).flatMap((each) => each.profiles ?? []))];
  for (const name of given.filter((each) => !["", "*", ...known].includes(each)))
    problems.warnings.add(
      [`no service has the profile ${name}`, didYouMean(name, known)].filter(Boolean).join(": "),
    );
  for (const name of named.filter((each) => !Object.hasOwn(all, each)))
    problems.add(
      undefined,
      "",
      `the stack has no service ${name}`,
      didYouMean(name, Object.keys(all)) || `it has ${Object.keys(all).join(", ")}`,
    );
  const wanted = withDependencies(
    named.filter((name) => Object.hasOwn(all, name)),
    all,
    { requiredOnly: true },
  );
  const isActive = ([name, { profiles: own = [] }]: [string, Service]) =>
    wanted.has(name) ||
    own.length === 0 ||
    profiles.includes("*") ||
    own.some((each) => profiles.includes(each));
  return Object.fromEntries(Object.entries(all).filter(isActive));
}

/** The default name of a stack: the file's `name`, else its folder, without characters that names cannot have. */
export function projectName({
  model,
  folder,
}: Pick<LoadedStack, "folder"> & { model: Pick<Model, "name"> }): string {
  return normalizeStackName(model.name || basename(folder));
}
