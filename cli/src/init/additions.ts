// Generates the override file of `creel init`. It adds a route, and replaces untracked files, which CI lacks, with cluster
// values. For staging and previews, it also replaces production's files and addresses.
import { existsSync } from "node:fs";
import { basename } from "node:path";
import { ROUTE_LABEL } from "@creel/shared/labels";
import type { Model, Service } from "../compose/model.ts";
import { STORED_ENV_KEY } from "../compose/stored-env.ts";
import { ALWAYS_READ } from "../environments/load.ts";
import type { Answers } from "./answers.ts";
import { variablesToSet } from "./environments.ts";
import {
  isOutsideAddress,
  productionFiles,
  requiredVariable,
  variableWithDefault,
} from "./production-settings.ts";
import { HOST_VARIABLE, HOSTS_LABEL, type ProjectFiles } from "./project.ts";
import { fileVariables, textIn, usedVariables, ValueNames, variableName } from "./values.ts";
import { inline, overriding, type Tree, yamlOf } from "./yaml.ts";

const HEADING =
  "Creel merges this file with the other Compose files listed in creel.yaml. Docker Compose does not read it.";

/** Lists `${NAME:?}` for the variables that have a local value, so that an environment cannot fall back to their defaults. */
const REQUIRED_KEY = "x-creel-required";

export interface Additions {
  /** The override file; undefined if none is needed. */
  text: string | undefined;
  /** The variable that has each environment's host name. */
  hostVariable: string | undefined;
  /** Notes for the user on the differences from running the project locally. */
  notes: string[];
  /** The local value of each variable. */
  values: ReadonlyMap<string, string | undefined>;
}

type IsReplaced = (path: string) => boolean;

/** Generates the override for these compose files. The text and notes never contain a variable's or secret's value. */
export function additionsFor(
  project: ProjectFiles,
  files: string[],
  answers: Answers,
  isProduction: boolean,
): Additions {
  const { model } = project.load(files, { namesOnly: true });
  const { isLocal } = project;
  const names = new ValueNames(project, files);
  const route = routeOf(project, files, model, answers);
  const { kept } = variablesToSet(project, { files, hostVariable: route.variable, values: names.values });
  const used = usedVariables(project, files);
  const ofProduction = isProduction ? new Set<string>() : productionFiles(project);
  const isReplaced = (path: string): boolean => isLocal(path) || ofProduction.has(path);
  const addresses = isProduction ? {} : withoutProductionAddresses(project, files, model, names);
  const services = Object.entries(model.services).map(([key, service]): [string, Tree] => {
    const { env_file, variables } = withoutEnvFiles(project, key, service, names, isReplaced);
    const environment = { ...variables, ...addresses[key] };
    return [
      key,
      {
        ...(key === answers.service && route.keys),
        ...(env_file && { env_file }),
        ...(Object.keys(environment).length > 0 && { environment }),
      },
    ];
  });
  const secrets = replacedSecrets(model, isReplaced, names);
  const required = kept.filter(
    (name) =>
      !used.get(name) &&
      !ALWAYS_READ.test(name) &&
      !JSON.stringify(services).includes(requiredVariable(name)),
  );
  const dotEnv = mainEnvFile(project, model);
  const readers = services.filter(([key]) =>
    model.services[key]?.env_file?.some(({ path }) => path === dotEnv),
  );
  if (dotEnv && project.pathOf(dotEnv) !== ".env")
    for (const [name, value] of names.values) if (value !== undefined) names.noteUse(name, "", undefined);
  for (const [key, keys] of readers) {
    // The values of other files, such as a database's root password, stay with the services that read those.
    const except = names.namesOfOthers(key, dotEnv ?? "");
    keys[STORED_ENV_KEY] = except.length > 0 ? { except: inline(except) } : true;
  }
  const replaced = [
    ...Object.values(model.services).flatMap(({ env_file = [] }) =>
      env_file.map(({ path }) => path).filter(isReplaced),
    ),
    ...secrets.map(({ file }) => file),
  ].map((path) => project.pathOf(path));
  const { untracked, withheld } = Object.groupBy(new Set(replaced), (path) =>
    isLocal(path) ? "untracked" : "withheld",
  );
  const irreplaceable = Object.values(model.secrets)
    .flatMap(({ file }) =>
      file && answers.previewDomain && ofProduction.has(file) ? project.pathOf(file) : [],
    )
    .filter((path) => !replaced.includes(path));
  const changed = services.filter(([, keys]) => Object.keys(keys).length > 0);
  const tree = {
    ...(required.length > 0 && {
      [REQUIRED_KEY]: required.map(
        (name) => `\${${name}:?see creel env set, or remove this line to use the default}`,
      ),
    }),
    ...(changed.length > 0 && { services: Object.fromEntries(changed) }),
    ...(secrets.length > 0 && {
      secrets: Object.fromEntries(secrets.map(({ key, variable }) => [key, { environment: variable }])),
    }),
  };
  const unknown = Object.entries(model.services).flatMap(([key, { env_file = [] }]) =>
    env_file
      .filter(({ path }) => isLocal(path) && !existsSync(path) && path !== dotEnv)
      .map(
        ({ path }) =>
          `${project.pathOf(path)} is missing, so ${key} gets none of its variables: add each as NAME: \${NAME:?} under its environment.`,
      ),
  );
  const notes = [
    ...route.notes,
    ...unknown,
    ...(untracked
      ? [`Git does not track ${untracked.join(", ")}, so the services get those values from the cluster.`]
      : []),
    ...(withheld
      ? [
          `Only production reads ${withheld.join(", ")}. Staging and previews get their own values from the cluster.`,
        ]
      : []),
    ...irreplaceable.map(
      (path) =>
        `Previews may not read production's secret file ${path}: give them their own, or add shared: [./${path}] under previews in creel.yaml.`,
    ),
    ...(dotEnv && !existsSync(dotEnv)
      ? [`${project.pathOf(dotEnv)} is missing: store its variables with creel env set.`]
      : []),
    ...(readers.length > 0
      ? [
          `Variables that you store later are passed to ${readers.map(([key]) => key).join(", ")}, unless they fill a secret.`,
        ]
      : []),
    ...names.notes,
  ];
  const text = Object.keys(tree).length > 0 ? yamlOf(tree, HEADING) : undefined;
  return { text, hostVariable: route.variable, notes, values: names.values };
}

function routeOf(
  project: ProjectFiles,
  files: string[],
  model: Model,
  { service: key, port, hostname, stagingHostname }: Answers,
): { keys: Tree; variable: string | undefined; notes: string[] } {
  const service = model.services[key ?? ""];
  if (!service) return { keys: {}, variable: undefined, notes: [] };
  const written = project.sites(files).find((site) => site.service === key)?.hosts;
  const [, bare, braced] = /^\$(?:(\w+)|\{(\w+)(?::?[-?][^$}]*)?\})$/.exec(written ?? "") ?? [];
  const isLiteralHostEnough = written === hostname && stagingHostname === undefined;
  const existingVariable = bare ?? braced;
  const variable = existingVariable ?? (isLiteralHostEnough ? undefined : HOST_VARIABLE);
  const labels = {
    ...(existingVariable === undefined &&
      !isLiteralHostEnough && { [HOSTS_LABEL]: `\${${HOST_VARIABLE}:?}` }),
    ...(port !== undefined && { [`${ROUTE_LABEL}port`]: `${port}` }),
  };
  const hostsOf = (list = "") => list.split(",").map((host) => host.trim());
  const replaced = existingVariable === undefined && written !== undefined ? hostsOf(written) : [];
  const lost = replaced.filter((host) => !hostsOf(hostname).includes(host));
  return {
    keys: Object.keys(labels).length > 0 ? { deploy: { labels } } : {},
    variable,
    notes:
      lost.length > 0
        ? [
            `Production will not serve ${lost.join(", ")} unless you add it to the comma-separated ${HOST_VARIABLE} in creel.yaml.`,
          ]
        : [],
  };
}

/** The untracked env file to which a developer would add a variable: the project's `.env`, or the only one of such a name. */
function mainEnvFile(project: ProjectFiles, { services }: Model): string | undefined {
  const paths = Object.values(services).flatMap(({ env_file = [] }) => env_file.map(({ path }) => path));
  const local = [...new Set(paths)].filter(
    (path) => project.isLocal(path) && basename(path).startsWith(".env"),
  );
  return local.length === 1 ? local[0] : local.find((path) => project.pathOf(path) === ".env");
}

/** By service: required variables in place of the addresses of outside databases that production uses too. */
function withoutProductionAddresses(
  project: ProjectFiles,
  files: string[],
  model: Model,
  names: ValueNames,
): Record<string, Tree> {
  const [own = {}, production = {}] = [files, project.production].map(
    (each) => project.load(each, { namesOnly: true, raw: true }).model.services,
  );
  const found: Record<string, Tree> = {};
  for (const [key, { environment = {} }] of Object.entries(own))
    for (const [name, text] of Object.entries(environment)) {
      if (!text || text !== production[key]?.environment?.[name] || !isOutsideAddress(project, name, text))
        continue;
      const value = model.services[key]?.environment?.[name] ?? "";
      const variable = variableWithDefault(text) ?? names.nameFor(name, value, key, `${name} of ${key}`);
      names.values.set(variable, value);
      found[key] = { ...found[key], [name]: requiredVariable(variable) };
    }
  return found;
}

/** Replaces `env_file` entries with `environment` entries that reference cluster values. */
function withoutEnvFiles(
  project: ProjectFiles,
  key: string,
  service: Service,
  names: ValueNames,
  isReplaced: IsReplaced,
): { env_file?: object; variables?: Tree } {
  const { env_file = [], environment = {} } = service;
  if (!env_file.some(({ path }) => isReplaced(path))) return {};
  const variables = [...fileVariables(service, names.lookup)]
    .filter(
      ([name, { path }]) =>
        isReplaced(path) && !name.startsWith("COMPOSE_") && !Object.hasOwn(environment, name),
    )
    .map(([name, { path, value }]) => {
      if (value === null) return [name, null];
      const variable = names.nameFor(name, value, key, `${name} of ${project.pathOf(path)}`);
      names.noteUse(variable, key, variable === name ? path : undefined);
      // The cluster cannot store empty values, so those variables are optional.
      return [name, value ? requiredVariable(variable) : `\${${variable}:-}`];
    });
  const kept = env_file
    .filter(({ path }) => !isReplaced(path))
    .map(({ path, ...rest }) => ({ path: project.pathOf(path), ...rest }));
  return {
    env_file: overriding(kept),
    variables: Object.fromEntries(variables),
  };
}

/** The runtime secrets that come from text files to be replaced, each with the variable that replaces its file. */
function replacedSecrets(
  { secrets, services }: Model,
  isReplaced: IsReplaced,
  names: ValueNames,
): { key: string; file: string; variable: string }[] {
  const all = Object.values(services);
  const atRuntime = new Set(all.flatMap((each) => each.secrets ?? []).map(({ source }) => source));
  const inBuilds = new Set(all.flatMap(({ build }) => build?.secrets ?? []).map(({ source }) => source));
  return Object.entries(secrets).flatMap(([key, { file }]) => {
    if (file === undefined || !isReplaced(file)) return [];
    const isBinary = existsSync(file) && textIn(file) === undefined;
    if (isBinary || !atRuntime.has(key) || inBuilds.has(key)) return [];
    // For a missing file, use its path as a unique stand-in value.
    const value = textIn(file) ?? file;
    return { key, file, variable: names.nameFor(variableName(key), value, "secret", `the secret ${key}`) };
  });
}
