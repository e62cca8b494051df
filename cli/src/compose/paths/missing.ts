// Decides whether a path that exists nowhere is created on a node, as Compose does, or becomes a volume.
import { hostname } from "node:os";
import { classifyPath } from "@creel/shared/mount-kinds";
import { policyOfService } from "../../policy.ts";
import type { Mount, Service } from "../model.ts";
import { isSpread } from "./data-nodes.ts";
import type { ClusterPaths } from "./known.ts";
import { pathWithin } from "./local.ts";
import { boundPaths, type MountedPath, projectPaths, type StackMounts } from "./mounted.ts";

/** The nodes on which the directory may be created, where none means any. Undefined if it becomes a volume. */
export function nodesToCreateOn(
  mounted: MountedPath,
  stack: StackMounts,
  cluster: ClusterPaths,
): string[] | undefined {
  const has = (nodes: ClusterPaths["Nodes"], path: string) =>
    nodes.some(({ Paths }) => Paths?.includes(path));
  const withProject = cluster.Nodes.filter((node) => projectPaths(stack).every((path) => has([node], path)));
  const isFirst = cluster.Others?.length === 0 && !cluster.Limited;
  if (!isFirst || withProject.length === 0 || classifyPath(mounted.path).kind === "system") return undefined;
  const { services, volumes } = stack.model;
  if (mounted.uses.some(({ service }) => policyOfService(services[service]).backup.wantsDump))
    return undefined;
  // A link could lead out of a directory, but not out of a volume. So deployers could not mount the inner path.
  const others = [
    ...boundPaths(stack).keys(),
    ...cluster.Memory.Paths.flatMap(({ NodePath }) => NodePath ?? []),
  ];
  if (mounted.isWritten && others.some((path) => pathWithin(mounted.path, path))) return undefined;
  const own = withProject.filter(({ Hostname }) => Hostname === hostname());
  const nodes = (own.length > 0 ? own : withProject).filter(({ Unavailable }) => !Unavailable);
  const mayBeElsewhere = ({ type, source = "" }: Mount) =>
    type === "volume"
      ? cluster.Volumes.length > 0 || volumes?.[source]?.external
      : has(cluster.Nodes, source) && !has(nodes, source);
  const isPlaced = (each: Service = {}) =>
    isSpread(each) || each.deploy?.placement?.constraints?.length || each.volumes?.some(mayBeElsewhere);
  return mounted.uses.some(({ service }) => isPlaced(services[service])) ? [] : nodes.map(({ ID }) => ID);
}
