// Loads the compose files of an environment.

import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { isCreelError } from "@creel/shared/errors";
import { type LoadedStack, type LoadOptions, loadStack } from "../compose/load.ts";
import { UnnamedEnvironment } from "../error.ts";
import { ENVIRONMENTS_FILE } from "../project-files.ts";
import { describeEnvironment, type StackEnvironment } from "../stack-environment.ts";
import { findEnvironments } from "./file.ts";
import { portEntries, publishOnly, unmatchedEntries } from "./ports.ts";
import { makePreview } from "./preview-model.ts";

/** Shell variables that are ignored, because creel.yaml defines these settings. */
const OVERRIDDEN_VARIABLES = /^COMPOSE_(FILE|ENV_FILES|PROFILES|PROJECT_NAME)$/;
/** Shell variables that need not be listed in `shell_variables`, because they locate files or configure the client. */
export const ALWAYS_READ = /^(HOME|USERPROFILE|PWD|COMPOSE_\w+)$/;

/** Reads an environment's files, and no others: neither an override file nor `.env`. */
export function loadEnvironment(
  environment: StackEnvironment,
  options: LoadOptions,
  { env, folder }: { env: NodeJS.ProcessEnv; folder: string } = { env: process.env, folder: process.cwd() },
): LoadedStack {
  const { stack: project, files, envFiles, profiles, variables, preview } = environment;
  const hidden = Object.keys(env).filter(
    (name) => environment.shellVariables?.includes(name) === false && !ALWAYS_READ.test(name),
  );
  const shellVariables = Object.entries(env).filter(
    ([name]) => !OVERRIDDEN_VARIABLES.test(name) && !hidden.includes(name),
  );
  const unread = (name: string): string =>
    `${describeEnvironment(environment)} does not read ${name} from your shell: store it with creel env set, or list it under shell_variables in ${ENVIRONMENTS_FILE}`;
  const paths = new Set<string>();
  const read = (path: string): Buffer => {
    const data = readFileSync(path);
    paths.add(path);
    return data;
  };
  let stack: LoadedStack;
  try {
    stack = loadStack(
      files.map((file) => relative(folder, file)),
      { read, folder, env: { ...Object.fromEntries(shellVariables), ...variables } },
      { ...options, project, envFiles, profiles: [...profiles, ...(options.profiles ?? [])] },
    );
  } catch (error) {
    if (isCreelError(error, "invalid_stack_file"))
      for (const name of new Set(hidden).intersection(new Set(error.message.match(/\w+/g))))
        error.message += `\n${unread(name)}`;
    throw error;
  }
  for (const name of hidden)
    if (stack.lookedUp.has(name) && stack.lookup(name) === undefined)
      stack.warnings.push(`WARNING: ${unread(name)}`);
  const dotEnv = join(stack.folder, ".env");
  if (paths.has(dotEnv) && !envFiles.includes(dotEnv))
    stack.warnings.push(
      `WARNING: the Compose files reference .env, so ${describeEnvironment(environment)} gets values from it: give it a separate env_file, or list .env under its env_files`,
    );
  if (environment.alwaysBuilds)
    for (const service of Object.values(stack.model.services))
      if (service.build && service.image) service.pull_policy ??= "build";
  if (!preview && !options.raw) limitPorts(environment, stack);
  if (preview && !options.namesOnly && !options.raw)
    for (const note of makePreview(stack.model, project, preview, options.services))
      stack.warnings.push(note);
  return { ...stack, nameInEnvFile: undefined };
}

/** Applies `publish`. A file from `creel init` without it leaves the ports of a development file open, which gets a warning. */
function limitPorts({ name, publish, isFromInit }: StackEnvironment, stack: LoadedStack): void {
  const { model, inactive, warnings } = stack;
  if (publish) {
    for (const entry of unmatchedEntries(model, publish))
      if (!inactive.includes(entry.replace(/:.*/, "")))
        warnings.push(
          `WARNING: publish of environment ${name} has ${entry}, which matches no container port under ports`,
        );
    stack.unpublished = publishOnly(model, publish);
    return;
  }
  const open = portEntries(model, ({ host_ip = "" }) => !/^(127\.|\[?::1\]?$)/.test(host_ip));
  if (isFromInit && open.length > 0)
    warnings.push(
      `WARNING: environment ${name} opens ${open.join(", ")} to anyone who can reach the nodes. In ${ENVIRONMENTS_FILE}, list the ports that should be public, as in publish: [${open[0]}], or none with publish: []`,
    );
}

/** Throws if the project defines environments. Call it when none is selected, since the files and stack would be ambiguous. */
export function throwIfEnvironmentsDefined(folder = "."): void {
  const names = [...(findEnvironments(folder)?.keys() ?? [])];
  if (names.length > 0)
    throw new UnnamedEnvironment(
      `${ENVIRONMENTS_FILE} defines the environments ${names.join(", ")}: select one, such as --environment ${names[0]}`,
    );
}
