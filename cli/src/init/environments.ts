// Generates creel.yaml for `creel init`, and finds the settings that the user must still provide.

import { isCreelError } from "@creel/shared/errors";
import { ROUTE_LABEL } from "@creel/shared/labels";
import { composeLabels } from "../policy.ts";
import type { Answers } from "./answers.ts";
import type { ProjectFiles } from "./project.ts";
import { usedVariables } from "./values.ts";
import { inline, yamlOf } from "./yaml.ts";

const HEADING = "Deployment environments: creel up -e NAME. Do not put secrets here: see creel env set.";
/** With `-preview` appended, this reaches the 30-character limit of a preview prefix. */
const MAX_PREFIX = 22;

/** The files of an environment, and the variable that has its host name. */
export interface EnvironmentSources {
  files: string[];
  hostVariable: string | undefined;
  profiles: string[];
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
  const from = ({ files, hostVariable, profiles }: EnvironmentSources, host: string | undefined) => ({
    files: inline(files),
    profiles: profiles.length > 0 ? inline(profiles) : undefined,
    variables: hostVariable && { [hostVariable]: host },
  });
  const words =
    stack
      .toLowerCase()
      .slice(0, MAX_PREFIX)
      .match(/[a-z0-9]+(_[a-z0-9]+)*/g) ?? [];
  const tree = {
    environments: {
      production: { context, stack, ...from(production, hostname) },
      staging: stagingHostname && {
        context: stagingContext,
        stack: `${stack}-staging`,
        ...from(staging, stagingHostname),
      },
    },
    previews: previewDomain && {
      context: stagingContext,
      stack: [...words, "preview"].join("-"),
      host: `{name}.${previewDomain}`,
      ...from(staging, "{host}"),
    },
  };
  return yamlOf(tree, HEADING);
}

/**
 * The variables that have a local value or are required. `kept` can be cluster values; `open` are used in keys that forbid
 * cluster values, and belong in creel.yaml.
 */
export function variablesToSet(
  project: ProjectFiles,
  { files, hostVariable, values }: EnvironmentSources,
): { kept: string[]; open: string[] } {
  const wanted = [...usedVariables(project, files)]
    .filter(([name, isRequired]) => isRequired || values.get(name))
    .map(([name]) => name)
    .filter((name) => name !== hostVariable && !name.startsWith("COMPOSE_"))
    .sort();
  const { services } = project.load(files, { namesOnly: true }).model;
  const canBeClusterValue = (name: string): boolean => {
    if (Object.values(services).some(({ build }) => build?.args?.[name] === null)) return false;
    try {
      return Boolean(project.load(files, { namesOnly: true, clusterValues: new Set([name]) }));
    } catch (error) {
      if (!isCreelError(error, "invalid_stack_file")) throw error;
      return false;
    }
  };
  const { kept = [], open = [] } = Object.groupBy(wanted, (name) =>
    canBeClusterValue(name) ? "kept" : "open",
  );
  return { kept, open };
}

/** The resources that staging and production cannot share on one cluster: published ports and literal hosts. */
export function exclusiveResources(project: ProjectFiles, files: string[]): string[] {
  const written = project.load(files, { namesOnly: true, raw: true }).model.services;
  return Object.entries(project.load(files, { namesOnly: true }).model.services).flatMap(
    ([key, { ports = [] }]) => [
      ...ports.flatMap(({ published }) => (published ? `port ${published} of ${key}` : [])),
      ...Object.entries(composeLabels(written[key]))
        .filter(
          ([label, hosts]) =>
            label.startsWith(ROUTE_LABEL) && label.endsWith(".hosts") && !hosts.includes("$"),
        )
        .map(([, hosts]) => `the host ${hosts}`),
    ],
  );
}
