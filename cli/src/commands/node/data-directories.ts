// Finds the bind-mounted directories in which services store data on a node. Unlike volumes, Creel does not move them.

import type { RecordedPath } from "@creel/shared/api/stack-records";
import { isWithin } from "@creel/shared/data-files";
import { isSystemPath } from "@creel/shared/mount-kinds";
import { STACK_LABEL, STACK_NAME } from "@creel/shared/stack";
import { policyOfSpec } from "../../policy.ts";
import type { Client } from "../../rest/client.ts";
import { fetchStackPaths } from "../../rest/stack-paths.ts";

/** A host directory that a service mounts. */
export interface NodeDirectory {
  service: string;
  path: string;
  /** The path as written in the compose file, if the stack's record of it pins the service to this node. */
  pinnedBy: string | undefined;
}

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
  const records = new Map<string, RecordedPath[]>();
  const found: NodeDirectory[] = [];
  for (const { ID, Spec } of services) {
    const binds = (Spec.TaskTemplate.ContainerSpec.Mounts ?? []).filter(({ Type }) => Type === "bind");
    if (binds.length === 0 || Spec.Mode.Global || Spec.Mode.GlobalJob || policyOfSpec(Spec).data.isCache)
      continue;
    const stack = Spec.Labels?.[STACK_LABEL] ?? "";
    if (stack !== "" && !records.has(stack)) records.set(stack, await recordedPaths(client, stack));
    const runsThere = tasks.some(({ ServiceID }) => ServiceID === ID);
    for (const { Source, ReadOnly } of binds) {
      const path = Source ?? "";
      const pinnedBy = records
        .get(stack)
        ?.find(
          ({ Kind, NodePath, NodeIDs }) =>
            Kind === "data" &&
            NodePath &&
            isWithin(NodePath, path) &&
            (runsThere || NodeIDs?.join() === nodeId),
        )?.Path;
      if (pinnedBy || (runsThere && !ReadOnly && !isSystemPath(path)))
        found.push({ service: Spec.Name, path, pinnedBy });
    }
  }
  return found;
}

async function recordedPaths(client: Client, name: string): Promise<RecordedPath[]> {
  if (!STACK_NAME.test(name)) return [];
  const response = await fetchStackPaths(client, name);
  return response.Memory.Paths;
}

/** Describes how draining the node affects the service that uses this directory. */
export function describeDrainImpact({ service, path, pinnedBy }: NodeDirectory, node: string): string {
  return pinnedBy
    ? `${service} cannot run while ${node} is drained, as its data is in ${path} on ${node}: to move it, drain that node, copy the data to another one, and run creel up --reset-path ${pinnedBy}`
    : `${service} writes to ${path} on ${node}, and that data is not moved: on another node, it sees that node's files at this path`;
}
