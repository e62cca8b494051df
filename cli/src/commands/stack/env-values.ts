// Reads a stack's files with placeholders for the values that its cluster keeps.

import { placeholdersIn } from "@creel/shared/env-placeholders";
import type { LoadedStack, LoadOptions } from "../../compose/load.ts";
import type { Context } from "../../context.ts";
import { type FileOptions, loadFiles, refuseUnnamedEnvironment, uncheckedProjectOf } from "./files.ts";
import { explainNoManager } from "./no-manager.ts";

/** The stacks whose values a stack takes: its own, and for a preview then those of all previews. */
export function stacksWithValues({ environment }: Context, own: string): string[] {
  return [own, environment?.sharedValuesStack ?? []].flat();
}

/** As {@link loadFiles}, for a command that deploys or runs what it reads. `mayBeOffline`: for one that only shows it. */
export async function loadWithEnv(
  context: Context,
  o: FileOptions,
  more: LoadOptions,
  { mayBeOffline = false, onName }: { mayBeOffline?: boolean; onName?: (stack: string) => void } = {},
): Promise<LoadedStack> {
  // whoever deploys asks for the name again, and is warned then
  const own = await uncheckedProjectOf({ ...context, warn: () => {} }, o);
  const ask = async (stack: string) => await context.client.call("GET /creel/env", { query: { stack } });
  const asking = Promise.all(stacksWithValues(context, own).map(ask));
  onName?.(own);
  const [found = []] = await Promise.all([
    asking,
    mayBeOffline || refuseUnnamedEnvironment(context, own, o),
  ]).catch((error: Error) => {
    if (!mayBeOffline) return explainNoManager(context, error);
    context.warn(`WARNING: this is without the values of creel env: ${error.message}`);
    return [];
  });
  const variables = found.flat();
  if (variables.length === 0) return loadFiles(context, o, more);
  const inFile = Object.keys(context.environment?.variables ?? {});
  const names = new Set(variables.map(({ Name }) => Name).filter((name) => !inFile.includes(name)));
  const stack = loadFiles(context, o, { ...more, clusterValues: names });
  if (!more.namesOnly) warnOfOwnValues(context, stack, names);
  return { ...stack, valuesFrom: [...new Set(variables.map(({ Stack }) => Stack))] };
}

/** As with the shell's variables, a value does not replace what a service's `env_file` says. Two services then disagree. */
function warnOfOwnValues({ warn }: Context, { model }: LoadedStack, names: ReadonlySet<string>): void {
  for (const name of names) {
    const others = Object.entries(model.services).flatMap(([key, { environment }]) => {
      const value = environment?.[name];
      return typeof value === "string" && placeholdersIn(value).length === 0 ? key : [];
    });
    if (others.length > 0)
      warn(
        `WARNING: ${name} of ${others.join(", ")} is from the files, not from the cluster: to take that value, write ${name}: \${${name}} under environment`,
      );
  }
}
