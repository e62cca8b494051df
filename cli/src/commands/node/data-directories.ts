// Finds the bind-mounted directories in which services store data on a node. Unlike volumes, Creel does not move them.

import { isSystemPath } from "@creel/shared/mount-kinds";
import { type NodeDirectory, pinningPath, type RecordedDirectory } from "@creel/shared/retirement";
import { STACK_LABEL, STACK_NAME } from "@creel/shared/stack";
import { policyOfSpec } from "../../policy.ts";
import type { Client } from "../../rest/client.ts";
import { fetchStackPaths } from "../../rest/stack-paths.ts";

/**
 * The stacks' recorded data directories on a node, and other writable bind mounts of its tasks. Skips caches and global
 * services, whose data is per node.
 */
export async function dataDirectoriesOn(client: Client, nodeId: string): Promise<NodeDirectory[]> {
  const filters = JSON.stringify({ node: [nodeId], "desired-state": ["running"] });
  const [services, tasks] = await Promise.all([
    client.call("GET /services"),
    client.call("GET /tasks", { query: { filters } }),
  ]);
  const records = new Map<string, RecordedDirectory[]>();
  const found: NodeDirectory[] = [];
  for (const { ID, Spec } of services) {
    const binds = (Spec.TaskTemplate.ContainerSpec.Mounts ?? []).filter(({ Type }) => Type === "bind");
    if (binds.length === 0 || Spec.Mode.Global || Spec.Mode.GlobalJob || policyOfSpec(Spec).data.isCache)
      continue;
    const stack = Spec.Labels?.[STACK_LABEL] ?? "";
    if (stack !== "" && !records.has(stack)) records.set(stack, await recordedDirectories(client, stack));
    const runsThere = tasks.some(({ ServiceID }) => ServiceID === ID);
    for (const { Source, ReadOnly } of binds) {
      const path = Source ?? "";
      const pinnedBy = pinningPath(records.get(stack) ?? [], path, { nodeId, runsThere });
      if (pinnedBy || (runsThere && !ReadOnly && !isSystemPath(path)))
        found.push({ service: Spec.Name, path, pinnedBy });
    }
  }
  return found;
}

async function recordedDirectories(client: Client, name: string): Promise<RecordedDirectory[]> {
  if (!STACK_NAME.test(name)) return [];
  const response = await fetchStackPaths(client, name);
  return response.Memory.Paths.flatMap(({ Kind, Path, NodePath, NodeIDs }) =>
    Kind === "data" && NodePath ? { path: Path, nodePath: NodePath, nodeIds: NodeIDs ?? [] } : [],
  );
}
