import type { StackPaths } from "@creel/shared/api/stacks";
import type { Client } from "./client.ts";
import { requireSupportedRelease } from "./release.ts";

/** The cluster's record of a stack, and which nodes have the given paths. Throws if the manager is too old. */
export async function fetchStackPaths(
  client: Client,
  name: string,
  Paths: string[] = [],
): Promise<StackPaths> {
  const [found] = await Promise.all([
    client.call("POST /creel/stacks/:name/paths", { params: { name }, body: { Paths } }),
    requireSupportedRelease(client),
  ]);
  return found;
}
