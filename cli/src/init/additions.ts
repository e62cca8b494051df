// Generates the override file of `creel init`. It adds a route, and replaces untracked files, which CI lacks, with cluster
// values.
import { existsSync } from "node:fs";
import { basename } from "node:path";
import { ROUTE_LABEL } from "@creel/shared/labels";
import type { Model, Service } from "../compose/model.ts";
import { STORED_ENV_KEY } from "../compose/stored-env.ts";
import type { Answers } from "./answers.ts";
import { HOST_VARIABLE, HOSTS_LABEL, type ProjectFiles } from "./project.ts";
import { fileVariables, textIn, ValueNames, variableName } from "./values.ts";
import { inline, overriding, type Tree, yamlOf } from "./yaml.ts";

const HEADING =
  "Creel merges this file with the other Compose files listed in creel.yaml. Docker Compose does not read it.";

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

type IsLocal = (path: string) => boolean;

/** Generates the override for these compose files. The text and notes never contain a variable's or secret's value. */
export function additionsFor(project: ProjectFiles, files: string[], answers: Answers): Additions {
  const { model } = project.load(files, { namesOnly: true });
  const { isLocal } = project;
  const names = new ValueNames(project, files);
  const route = routeOf(project, files, model, answers);
  const services = Object.entries(model.services).map(([key, service]): [string, Tree] => [
    key,
    { ...(key === answers.service && route.keys), ...withoutLocalEnvFiles(project, key, service, names) },
  ]);
  const secrets = localSecrets(model, isLocal, names);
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
      env_file.map(({ path }) => path).filter(isLocal),
    ),
    ...secrets.map(({ file }) => file),
  ].map((path) => project.pathOf(path));
  const changed = services.filter(([, keys]) => Object.keys(keys).length > 0);
  const tree = {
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
    ...(replaced.length > 0
      ? [
          `Git does not track ${[...new Set(replaced)].join(", ")}, so the services get those values from the cluster.`,
        ]
      : []),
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

/** Replaces untracked `env_file` entries with `environment` entries that reference cluster values. */
function withoutLocalEnvFiles(project: ProjectFiles, key: string, service: Service, names: ValueNames): Tree {
  const { env_file = [], environment = {} } = service;
  const { isLocal } = project;
  if (!env_file.some(({ path }) => isLocal(path))) return {};
  const variables = [...fileVariables(service, names.lookup)]
    .filter(
      ([name, { path }]) =>
        isLocal(path) && !name.startsWith("COMPOSE_") && !Object.hasOwn(environment, name),
    )
    .map(([name, { path, value }]) => {
      if (value === null) return [name, null];
      const variable = names.nameFor(name, value, key, `${name} of ${project.pathOf(path)}`);
      names.noteUse(variable, key, variable === name ? path : undefined);
      // The cluster cannot store empty values, so those variables are optional.
      return [name, `\${${variable}${value ? ":?see creel env set" : ":-"}}`];
    });
  const kept = env_file
    .filter(({ path }) => !isLocal(path))
    .map(({ path, ...rest }) => ({ path: project.pathOf(path), ...rest }));
  return {
    env_file: overriding(kept),
    ...(variables.length > 0 && { environment: Object.fromEntries(variables) }),
  };
}

/** The runtime secrets that come from untracked text files, each with the variable that replaces its file. */
function localSecrets(
  { secrets, services }: Model,
  isLocal: IsLocal,
  names: ValueNames,
): { key: string; file: string; variable: string }[] {
  const all = Object.values(services);
  const atRuntime = new Set(all.flatMap((each) => each.secrets ?? []).map(({ source }) => source));
  const inBuilds = new Set(all.flatMap(({ build }) => build?.secrets ?? []).map(({ source }) => source));
  return Object.entries(secrets).flatMap(([key, { file }]) => {
    if (file === undefined || !isLocal(file)) return [];
    const isBinary = existsSync(file) && textIn(file) === undefined;
    if (isBinary || !atRuntime.has(key) || inBuilds.has(key)) return [];
    // For a missing file, use its path as a unique stand-in value.
    const value = textIn(file) ?? file;
    return { key, file, variable: names.nameFor(variableName(key), value, "secret", `the secret ${key}`) };
  });
}
