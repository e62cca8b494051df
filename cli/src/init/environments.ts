// Generates creel.yaml for `creel init`, and finds the settings that the user must still provide.

import { ENV_NAME } from "@creel/shared/env-placeholders";
import { isCreelError } from "@creel/shared/errors";
import { ROUTE_LABEL } from "@creel/shared/labels";
import { INIT_HEADING } from "../environments/file.ts";
import { ALWAYS_READ } from "../environments/load.ts";
import { isListed } from "../environments/ports.ts";
import { composeLabels } from "../policy.ts";
import type { Answers } from "./answers.ts";
import type { ProjectFiles } from "./project.ts";
import { usedVariables } from "./values.ts";
import { inline, yamlOf } from "./yaml.ts";

/** With `-preview` appended, this reaches the 30-character limit of a preview prefix. */
const MAX_PREFIX = 22;

/** The files of an environment, and the variable that has its host name. */
export interface EnvironmentSources {
  files: string[];
  hostVariable: string | undefined;
  profiles: string[];
  /** The ports that it publishes. */
  publish: string[];
  /** The variables that it may read from the shell. */
  shellVariables: string[];
  /** The local value of each variable. */
  values: ReadonlyMap<string, string | undefined>;
}

/** The text of creel.yaml. Previews are made of staging's files. */
export function environmentsText(
  answers: Answers,
  production: EnvironmentSources,
  staging: EnvironmentSources,
): string {
  const { stack, context, hostname, stagingContext, stagingHostname, previewDomain } = answers;
  const from = (
    { files, hostVariable, profiles, shellVariables }: EnvironmentSources,
    host: string | undefined,
  ) => ({
    files: inline(files),
    profiles: profiles.length > 0 ? inline(profiles) : undefined,
    variables: hostVariable && { [hostVariable]: host },
    shell_variables: inline(shellVariables),
    build: true,
  });
  // Previews publish no ports, and get no login, which anyone who can push a branch could use.
  const permanent = (sources: EnvironmentSources, host: string | undefined) => ({
    ...from(sources, host),
    registry_auth: true,
    publish: inline(sources.publish),
  });
  const words =
    stack
      .toLowerCase()
      .slice(0, MAX_PREFIX)
      .match(/[a-z0-9]+(_[a-z0-9]+)*/g) ?? [];
  const tree = {
    environments: {
      production: { context, stack, ...permanent(production, hostname) },
      staging: stagingHostname && {
        context: stagingContext,
        stack: `${stack}-staging`,
        ...permanent(staging, stagingHostname),
      },
    },
    previews: previewDomain && {
      context: stagingContext,
      stack: [...words, "preview"].join("-"),
      host: `{name}.${previewDomain}`,
      ...from(staging, "{host}"),
    },
  };
  return yamlOf(tree, INIT_HEADING);
}

/**
 * The variables that have a local value or are required. `kept` can be cluster values; `open` are used in keys that forbid
 * cluster values, and belong in creel.yaml.
 */
export function variablesToSet(
  project: ProjectFiles,
  { files, hostVariable, values }: Pick<EnvironmentSources, "files" | "hostVariable" | "values">,
): { kept: string[]; open: string[] } {
  const wanted = [...usedVariables(project, files)]
    .filter(([name, isRequired]) => isRequired || values.get(name))
    .map(([name]) => name)
    .filter((name) => name !== hostVariable && !name.startsWith("COMPOSE_"))
    .sort();
  const { kept = [], open = [] } = Object.groupBy(wanted, (name) =>
    canBeClusterValue(project, files, name) ? "kept" : "open",
  );
  return { kept, open };
}

/**
 * The variables that an environment may read from the shell: those that the cluster cannot store, such as image tags and build
 * arguments. Production also keeps those that the shell provides today.
 */
export function shellVariablesOf(
  project: ProjectFiles,
  files: string[],
  hostVariable: string | undefined,
  isProduction: boolean,
): string[] {
  return [...usedVariables(project, files).keys()]
    .filter((name) => name !== hostVariable && ENV_NAME.test(name) && !ALWAYS_READ.test(name))
    .filter((name) => (isProduction && process.env[name]) || !canBeClusterValue(project, files, name))
    .sort();
}

function canBeClusterValue(project: ProjectFiles, files: string[], name: string): boolean {
  const { services } = project.load(files, { namesOnly: true }).model;
  const builds = Object.values(services).flatMap(({ build }) => (build ? [build] : []));
  if (builds.some(({ args }) => args?.[name] === null)) return false;
  try {
    const { secrets } = project.load(files, { namesOnly: true, clusterValues: new Set([name]) }).model;
    return !builds.some((build) =>
      build.secrets?.some(({ source }) => secrets[source]?.environment === name),
    );
  } catch (error) {
    if (!isCreelError(error, "invalid_stack_file")) throw error;
    return false;
  }
}

/** The resources that staging and production cannot share on one cluster: published ports and literal hosts. */
export function exclusiveResources(project: ProjectFiles, { files, publish }: EnvironmentSources): string[] {
  const written = project.load(files, { namesOnly: true, raw: true }).model.services;
  return Object.entries(project.load(files, { namesOnly: true }).model.services).flatMap(
    ([key, { ports = [] }]) => [
      ...ports
        .filter((port) => isListed(publish, port, key))
        .flatMap(({ published }) => (published ? `port ${published} of ${key}` : [])),
      ...Object.entries(composeLabels(written[key]))
        .filter(
          ([label, hosts]) =>
            label.startsWith(ROUTE_LABEL) && label.endsWith(".hosts") && !hosts.includes("$"),
        )
        .map(([, hosts]) => `the host ${hosts}`),
    ],
  );
}
