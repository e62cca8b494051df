// Nothing is uploaded to a path on a node, so a release from another machine cannot change the code that is checked out there.
import { hostname } from "node:os";
import { invalid } from "@creel/shared/errors";
import type { ClusterPaths } from "../../../compose/paths/known.ts";
import { boundPaths, KIND_KEY, MountedPath } from "../../../compose/paths/mounted.ts";
import type { ResolvedPath } from "../../../compose/paths/resolve.ts";
import type { Context } from "../../../context.ts";
import { workstationOf } from "../workstation.ts";
import type { Selection } from "./load.ts";

/**
 * In the checkout that the services mount, adds each path's git tree to its record. In any other checkout, throws if a tree
 * differs from the recorded one.
 */
export function recordOrCheckGitTrees(
  context: Context,
  { stack }: Selection,
  { paths, resolvedPaths }: { paths: ClusterPaths; resolvedPaths: Map<string, ResolvedPath> },
): void {
  const isOnNode =
    context.client.host.socketPath !== undefined ||
    paths.Nodes.some(({ Hostname }) => Hostname === hostname());
  const problems: string[] = [];
  for (const [path, uses] of boundPaths(stack)) {
    const resolved = resolvedPaths.get(path);
    const mounted = new MountedPath(stack, path, uses);
    if (!resolved?.record.NodePath || !mounted.isLocal) continue;
    const { NodePath } = resolved.record;
    const tree = workstationOf(context).treeOf(path);
    const isMounted = isOnNode && NodePath === path;
    resolved.record = { ...resolved.record, GitTree: isMounted ? (tree ?? "") : undefined };
    const recorded = paths.Memory.Paths.find((each) => each.NodePath === NodePath)?.GitTree;
    if (!isMounted && mounted.declared !== "data" && tree && recorded && tree !== recorded)
      problems.push(
        `${resolved.shown}: the services mount ${NodePath} on the node, which was last deployed with other files than your commit has`,
      );
  }
  if (problems.length > 0)
    throw invalid(
      `${problems.join("\n")}\nRun git pull and creel up on that node, or build the files into the image and remove the mount. If the path holds data, set ${KIND_KEY}: data on its mount`,
    );
}
