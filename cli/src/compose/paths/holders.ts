// Which of several nodes with a path has its data. Docker creates a missing bind source, so empty ones are common.

import type { StackPaths } from "@creel/shared/api/stacks";
import { isSystemPath } from "@creel/shared/data-files";
import { policyOfService } from "../../policy.ts";
import type { MountedPath, Mounting } from "./mounted.ts";

/** The nodes that count for a path, and what the user should know if that is not certain. */
export interface Holders {
  ids: string[];
  doubt?: string;
}

/** `nodes`: those that have the path. */
export function holdersOf(
  { path, shown, uses, isLocal, isWritten }: MountedPath,
  { model }: Mounting,
  nodes: StackPaths["Nodes"],
): Holders {
  const ids = nodes.map(({ ID }) => ID);
  const services = uses.map(({ service }) => model.services[service]).filter((each) => each !== undefined);
  const constraints = services.flatMap(({ deploy }) => deploy?.placement?.constraints ?? []);
  const usesEachNodes = services.some(
    ({ deploy }) =>
      deploy?.mode?.startsWith("global") ||
      deploy?.placement?.max_replicas_per_node ||
      policyOfService({ deploy }).data.isCache,
  );
  const isPinned = constraints.some((each) => /^\s*node\.(hostname|id)\s*==/.test(each));
  const contents = new Set(nodes.map(({ Contents }) => Contents?.[path]));
  if (
    contents.size < 2 ||
    contents.has(undefined) ||
    usesEachNodes ||
    isPinned ||
    (!isLocal && isSystemPath(path))
  )
    return { ids };
  const filled = nodes.filter(({ Contents }) => Contents?.[path]);
  const names = filled.map(({ Hostname }) => Hostname).join(", ");
  const advice = "To choose the node, add the constraint node.hostname==NAME under deploy.placement";
  // the user's constraints may mean a node on which it is empty
  if (constraints.length > 0 && contents.has(""))
    return {
      ids,
      doubt: `${shown} has files only on ${names}, and may be taken from a node where it is empty. ${advice}`,
    };
  contents.delete("");
  return {
    ids: filled.map(({ ID }) => ID),
    ...(contents.size > 1 &&
      isWritten && {
        doubt: `${names} each have their own files in ${shown}, and a task gets those of only one. ${advice}`,
      }),
  };
}
