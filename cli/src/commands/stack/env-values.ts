// Loads a stack's files with placeholders for the variables stored in the cluster (`creel env`).

import { placeholdersIn } from "@creel/shared/env-placeholders";
import type { LoadedStack, LoadOptions } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { type FileOptions, loadFiles, refuseUnnamedEnvironment, uncheckedProjectOf } from "./files.ts";
import { explainNoManager } from "./no-manager.ts";

/** The stacks whose variables apply: the stack itself and, for a preview, the stack of variables shared by all previews. */
export function stacksWithValues({ environment }: Context, projectName: string): string[] {
  return [projectName, environment?.sharedValuesStack ?? []].flat();
}

/** Like {@link loadFiles}, with the cluster's variables. With `mayBeOffline`, failing to fetch them is only a warning. */
export async function loadWithEnv(
  context: Context,
  o: FileOptions,
  more: LoadOptions,
  { mayBeOffline = false, onName }: { mayBeOffline?: boolean; onName?: (stack: string) => void } = {},
): Promise<LoadedStack> {
  // Suppress warnings here: a deployment resolves the name again and prints them then.
  const projectName = await uncheckedProjectOf({ ...context, warn: () => {} }, o);
  const fetchVariables = async (stack: string) =>
    await context.client.call("GET /creel/env", { query: { stack } });
  const requests = Promise.all(stacksWithValues(context, projectName).map(fetchVariables));
  onName?.(projectName);
  const [found = []] = await Promise.all([
    requests,
    mayBeOffline || refuseUnnamedEnvironment(context, projectName, o),
  ]).catch((error: Error) => {
    if (!mayBeOffline) return explainNoManager(context, error);
    context.warn(`WARNING: continuing without the variables of creel env: ${error.message}`);
    return [];
  });
  const variables = found.flat();
  if (variables.length === 0) return loadFiles(context, o, more);
  const inFile = Object.keys(context.environment?.variables ?? {});
  const names = new Set(variables.map(({ Name }) => Name).filter((name) => !inFile.includes(name)));
  const stack = loadFiles(context, o, { ...more, clusterValues: names });
  if (!more.namesOnly) warnOfShadowedVariables(context, stack, names);
  const overridden = inFile.filter((name) => variables.some(({ Name }) => Name === name));
  return {
    ...stack,
    unusedValues: [...stack.unusedValues, ...overridden].sort(),
    valuesFrom: [...new Set(variables.map(({ Stack }) => Stack))],
  };
}

/**
 * Like shell variables, cluster variables do not override a service's `env_file`, so services can end up with different values.
 */
function warnOfShadowedVariables(
  { warn }: Context,
  { model }: LoadedStack,
  names: ReadonlySet<string>,
): void {
  for (const name of names) {
    const others = Object.entries(model.services).flatMap(([key, { environment }]) => {
      const value = environment?.[name];
      return typeof value === "string" && placeholdersIn(value).length === 0 ? key : [];
    });
    if (others.length > 0)
      warn(
        `WARNING: ${name} of ${others.join(", ")} comes from the files, not from the cluster: to use the cluster's value, write ${name}: \${${name}} under environment`,
      );
  }
}
