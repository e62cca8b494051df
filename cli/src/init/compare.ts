// Resolves a project as it runs today, and as CI will see it after `creel init`, and compares the two.
import { basename } from "node:path";
import { placeholderFor } from "@creel/shared/env-placeholders";
import { invalid, isCreelError } from "@creel/shared/errors";
import { ROUTE_LABEL } from "@creel/shared/labels";
import { type LoadedStack, loadStack } from "../compose/load.ts";
import { differingPaths } from "../differences.ts";
import type { Answers } from "./answers.ts";
import { type EnvironmentSources, variablesToSet } from "./environments.ts";
import { HOSTS_LABEL, type ProjectFiles } from "./project.ts";
import { usedVariables } from "./values.ts";

/** The service keys that adding the route is expected to change. */
const ROUTE_KEYS = [`deploy.labels.${HOSTS_LABEL}`, `deploy.labels.${ROUTE_LABEL}port`];
/** Other expected differences: the sources of secrets, the keys for required and later variables, and COMPOSE_* variables. */
const EXPECTED_DIFFERENCES =
  /^secrets\..+\.(file|environment)$|^x-creel-required\b|\.x-creel-stored-env\b|\.environment\.COMPOSE_\w+$/;
/** Stand-in content for a missing file. It is valid both as an empty env file and as a secret. */
const MISSING = "#";

/** Throws if the new sources, with the values that the user is told to set, resolve differently from `files`. Returns notes. */
export function checkEquivalent(
  project: ProjectFiles,
  files: string[],
  sources: EnvironmentSources,
  answers: Answers,
): string[] {
  const { folder } = project;
  const lookup = project.lookupFor(files);
  const { kept, open } = variablesToSet(project, sources);
  const given = [...kept, ...open, sources.hostVariable ?? []]
    .flat()
    .map((name): [string, string] => [
      name,
      sources.values.get(name) ?? lookup(name) ?? placeholderFor(name),
    ]);
  const read = (path: string): Buffer => {
    try {
      return project.read(path);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
      return Buffer.from(MISSING);
    }
  };
  // Supply the required variables to both sides, or the files would not load.
  const used = usedVariables(project, files);
  const required = given.filter(([name]) => used.get(name) || name === sources.hostVariable);
  const env = {
    ...project.env,
    ...Object.fromEntries(required.map(([name, value]) => [name, lookup(name) ?? value])),
  };
  let before: LoadedStack;
  try {
    before = loadStack(files, { read, folder, env }, { project: answers.stack });
  } catch (error) {
    if (!isCreelError(error, "invalid_stack_file")) throw error;
    return [
      `WARNING: the project cannot be resolved locally, so it was not compared with the new files: ${error.message}`,
    ];
  }
  const empty = [...sources.values].filter(([, value]) => value === "");
  const after = loadStack(
    sources.files,
    {
      read: (path) =>
        basename(path) === ".env" && project.isLocal(path) ? Buffer.from(MISSING) : read(path),
      folder,
      env: { ...project.env, COMPOSE_PROFILES: undefined, ...Object.fromEntries([...empty, ...given]) },
    },
    { project: answers.stack, envFiles: [], profiles: sources.profiles },
  );
  const isRouteKey = (path: string): boolean =>
    ROUTE_KEYS.some((key) => `${path}.`.startsWith(`services.${answers.service}.${key}.`));
  const differences = [
    ...differingPaths(before.model, after.model).filter(
      (path) => !EXPECTED_DIFFERENCES.test(path) && !isRouteKey(path),
    ),
    ...[...before.contents.secrets]
      .filter(([key, data]) => `${data}` !== MISSING && !after.contents.secrets.get(key)?.equals(data))
      .map(([key]) => `secrets.${key}`),
  ];
  if (differences.length > 0)
    throw invalid(
      `nothing was written, because an environment would change ${differences.join(", ")}. Environments ignore untracked .env files: put these values in the Compose files, or use variables from the project's own .env`,
    );
  const unset = empty.map(([name]) => name).filter((name) => used.has(name));
  return unset.length > 0
    ? [
        `Empty here, but unset in an environment: ${unset.join(", ")}. If that matters, add each as NAME: "" under variables in creel.yaml.`,
      ]
    : [];
}
