// Checks whether two environments would build the same images.
import type { LoadedStack } from "../compose/load.ts";
import type { Service } from "../compose/model.ts";
import type { Lookup } from "../compose/variables.ts";
import { differingPaths } from "../differences.ts";

/** The settings that determine a service's image. `lookup` resolves build arguments that have no value. */
export function buildSettings({ build, platform }: Service, lookup: Lookup): object {
  const args = Object.entries(build?.args ?? {}).map(([name, value]) => [name, value ?? lookup(name)]);
  return { platform, build: build && { ...build, tags: undefined, args: Object.fromEntries(args) } };
}

type Stack = Pick<LoadedStack, "model" | "lookup">;

/** The keys in which these services' builds differ, such as `web.build.args.API_URL`. It names no values. */
export function buildDifferences(
  source: Stack,
  target: Stack,
  keys: string[],
  ignoredArgs: string[] = [],
): string[] {
  return keys.flatMap((key) => {
    const [from, to] = [source.model.services[key], target.model.services[key]];
    return from && to?.build
      ? differingPaths(buildSettings(from, source.lookup), buildSettings(to, target.lookup), key).filter(
          (path) => !ignoredArgs.some((name) => path === `${key}.build.args.${name}`),
        )
      : [];
  });
}
