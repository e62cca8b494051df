import type { StackPaths } from "@creel/shared/api/stacks";
import { tooOldError } from "@creel/shared/version";
import type { Client } from "./client.ts";

/** The cluster's record of a stack, and which nodes have the given paths. */
export async function fetchStackPaths(
  client: Client,
  name: string,
  Paths: string[] = [],
): Promise<StackPaths> {
  const found = await client.call("POST /creel/stacks/:name/paths", { params: { name }, body: { Paths } });
  // 0.3.0 has this route, but keeps no record
  if (!found.Memory) throw tooOldError([(await client.call("GET /info")).Name]);
  return found;
}
