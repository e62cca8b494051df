// Finds the nodes with the data of a path that exists on several. Docker creates missing bind sources, so empty copies are
// common.

import type { StackPaths } from "@creel/shared/api/stacks";
import { isSystemPath } from "@creel/shared/mount-kinds";
import { policyOfService } from "../../policy.ts";
import type { Service } from "../model.ts";
import type { MountedPath, StackMounts } from "./mounted.ts";

/** The eligible nodes, and a warning if the choice is ambiguous. */
export interface DataNodes {
  ids: string[];
  warning?: string;
}

/** Whether a service is meant to run on several nodes, each with its own files. */
export function isSpread({ deploy }: Service): boolean {
  const isPerNode = deploy?.mode?.startsWith("global") || deploy?.placement?.max_replicas_per_node;
  return Boolean(isPerNode) || policyOfService({ deploy }).data.isCache;
}

/** Of the `nodes` that have the path, drops those where it is empty, unless the services control their own placement. */
export function findDataNodes(
  { path, shown, uses, isLocal, isWritten }: MountedPath,
  { model }: StackMounts,
  nodes: StackPaths["Nodes"],
): DataNodes {
  const ids = nodes.map(({ ID }) => ID);
  const services = uses.map(({ service }) => model.services[service]).filter((each) => each !== undefined);
  const constraints = services.flatMap(({ deploy }) => deploy?.placement?.constraints ?? []);
  const isPinned = constraints.some((each) => /^\s*node\.(hostname|id)\s*==/.test(each));
  const contents = new Set(nodes.map(({ Contents }) => Contents?.[path]));
  const isKnownToDiffer = contents.size > 1 && !contents.has(undefined);
  const isNodeSystemPath = !isLocal && isSystemPath(path);
  if (!isKnownToDiffer || services.some(isSpread) || isPinned || isNodeSystemPath) return { ids };
  const nonEmpty = nodes.filter(({ Contents }) => Contents?.[path]);
  const names = nonEmpty.map(({ Hostname }) => Hostname).join(", ");
  const advice = "To choose the node, add the constraint node.hostname==NAME under deploy.placement";
  // The user's constraints may deliberately select a node where the path is empty.
  if (constraints.length > 0 && contents.has(""))
    return {
      ids,
      warning: `${shown} has files only on ${names}, but may be mounted on a node where it is empty. ${advice}`,
    };
  contents.delete("");
  return {
    ids: nonEmpty.map(({ ID }) => ID),
    ...(contents.size > 1 &&
      isWritten && {
        warning: `${shown} has different files on ${names}, and a task sees only those on its own node. ${advice}`,
      }),
  };
}
