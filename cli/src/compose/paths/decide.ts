// Classifies each bind-mounted path as configuration, data or mixed, and chooses its storage: a path on the nodes, a volume, or
// a copy per task. A path that already has data in the cluster keeps its location unless the user resets it.

import { basename, dirname, posix } from "node:path";
import type { RecordedPath } from "@creel/shared/api/stack-records";
import { classifyPath, isSystemPath } from "@creel/shared/mount-kinds";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { volumeName } from "@creel/shared/volume-mounts";
import { type DataNodes, findDataNodes } from "./data-nodes.ts";
import { trackedFiles } from "./git.ts";
import type { ClusterPaths, KnownData } from "./known.ts";
import { isLocalData, pathWithin } from "./local.ts";
import { nodesToCreateOn } from "./missing.ts";
import type { MountedPath, StackMounts } from "./mounted.ts";

/** The kind and location that were chosen for a path. */
export interface PathDecision {
  mounted: MountedPath;
  record: RecordedPath;
  /** The cluster has no data for this path yet. */
  isNew: boolean;
  /** The enclosing data directory whose storage this path shares. */
  outer?: PathDecision;
  /** A warning, if it is uncertain which node has the data. */
  warning?: string | undefined;
}

export interface PathDecisionContext {
  name: string;
  stack: StackMounts;
  cluster: ClusterPaths;
  known: KnownData;
  /** The `--reset-path` paths, in `shown` form. Their recorded location is ignored. */
  reset: string[];
}

/** Classifies a path. `earlier` must include its ancestors. Returns undefined if the path is not mounted and has no data. */
export function decidePath(
  context: PathDecisionContext,
  mounted: MountedPath,
  earlier: PathDecision[],
): PathDecision | undefined {
  const isReset = context.reset.includes(mounted.shown);
  const known = isReset ? undefined : context.known.find(mounted);
  const outer = earlier.findLast(
    (each) =>
      each.record.Kind !== "configuration" &&
      each.mounted.isLocal === mounted.isLocal &&
      mounted.isWithin(each.mounted),
  );
  const root = outer?.outer ?? outer;
  if (known && !isFileInPlaceOfFolder(mounted, known)) {
    const isPart = known.Volume && known.Volume === root?.record.Volume;
    return {
      mounted,
      record: withDeclaredKind(mounted, known),
      isNew: false,
      ...(isPart && { outer: root }),
    };
  }
  if (mounted.uses.length === 0) return undefined;
  // A path that was uploaded as configuration is not absorbed into an enclosing data directory.
  const staysCopy =
    !isReset &&
    context.cluster.partsOf(mounted.shown) &&
    (!mounted.hasContent || kindOf(context, mounted) === "configuration");
  const part = outer && !staysCopy && locateInParent(context, outer, mounted);
  if (part) return { mounted, record: part, isNew: false, ...(root && { outer: root }) };
  const record = { Path: mounted.shown, ...locateNewPath(context, mounted, isReset) };
  const { ids, warning } = chooseDataNodes(context, mounted, record, isReset);
  if (ids) record.NodeIDs = ids;
  return {
    warning,
    mounted,
    record: mounted.isAbsolute ? { ...record, Absolute: mounted.path } : record,
    isNew: true,
  };
}

/**
 * The kind of a path that has no data yet. A writable file that is deployed as a copy stays a copy, because a volume would pin
 * running replicas to one node. A one-off task's file is also a copy: its path is not recorded, so its volume would later be
 * mistaken for data.
 */
function kindOf({ cluster, reset }: PathDecisionContext, mounted: MountedPath): RecordedPath["Kind"] {
  const kind = mounted.guess();
  if (kind !== "mixed" || !mounted.isLocalFile) return kind;
  const isCopy = cluster.isSentWritable?.(mounted.shown) && !reset.includes(mounted.shown);
  return isCopy || cluster.isOneOff ? "configuration" : kind;
}

/**
 * Detects a configuration file that was missing in an earlier deployment, and was therefore created as a useless empty
 * directory.
 */
function isFileInPlaceOfFolder(mounted: MountedPath, { Volume, Subpath }: RecordedPath): boolean {
  return Boolean(Volume) && !Subpath && mounted.uses.length > 0 && isConfigurationFile(mounted);
}

function isConfigurationFile(mounted: MountedPath): boolean {
  try {
    return mounted.declared !== "data" && mounted.local === "file" && !isLocalData(mounted.path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EACCES") throw error;
    return false;
  }
}

/** Applies `x-creel-kind` to a path with existing data. It can turn mixed into data, but never data into configuration. */
function withDeclaredKind({ declared, shown }: MountedPath, known: RecordedPath): RecordedPath {
  if (declared === "configuration")
    throw new Error(
      `treating it as configuration would hide the data in ${known.Volume ? `volume ${known.Volume}` : known.NodePath}: to stop using that data, use --reset-path ${shown}`,
    );
  return declared ? { ...known, Kind: declared } : known;
}

/** The location of a path inside the storage of an enclosing data directory; undefined if it needs separate storage. */
function locateInParent(
  context: PathDecisionContext,
  outer: PathDecision,
  mounted: MountedPath,
): RecordedPath | undefined {
  const { Kind, Volume, Subpath, NodePath, NodeIDs } = outer.record;
  if (mounted.declared === "configuration") return undefined;
  if (isConfigurationFile(mounted)) {
    const isTracked = trackedFiles(dirname(mounted.path))?.includes(basename(mounted.path));
    if (Kind === "mixed" ? kindOf(context, mounted) !== "mixed" : isTracked && Volume) return undefined;
  }
  const isData = Kind === "data" || mounted.guess() === "data";
  // Use a separate volume, so that the image can initialize it.
  if (outer.isNew && Kind === "mixed" && isData) return undefined;
  const within = pathWithin(outer.mounted.path, mounted.path) ?? "";
  const place = NodePath
    ? { NodePath: posix.join(NodePath, within), NodeIDs }
    : { Volume, Subpath: posix.join(Subpath ?? "", within) };
  return { Path: mounted.shown, Kind: isData ? "data" : "mixed", ...place };
}

/** Chooses the kind and location of a path without known data. The first matching rule wins; existing node paths come first. */
function locateNewPath(
  context: PathDecisionContext,
  mounted: MountedPath,
  isReset: boolean,
): Omit<RecordedPath, "Path"> {
  const { name, stack, cluster, known } = context;
  const { path, shown, uses, isLocal } = mounted;
  const respondingNodes = cluster.Nodes.filter(({ Paths }) => Paths);
  const nodesWith = (wanted: string) =>
    respondingNodes.filter(({ Paths }) => Paths?.includes(wanted)).map(({ ID }) => ID);
  const nodesWithPath = nodesWith(path);
  const onNodes = (NodePath: string, ids: string[]) => ({
    Kind: isDataOnNodes(mounted) ? ("data" as const) : ("configuration" as const),
    NodePath,
    NodeIDs: ids.length === cluster.Nodes.length ? [] : ids,
  });
  const mayExist =
    nodesWithPath.length > 0 || respondingNodes.length < cluster.Nodes.length || cluster.Limited;
  const isBound = cluster.mountsOf().some(({ Type, Source }) => Type === "bind" && Source === path);
  const isResetToLocal = isReset && isLocal && nodesWithPath.length === 0;
  if (isBound && mayExist && !isResetToLocal)
    return onNodes(path, [
      ...nodesWithPath,
      ...cluster.Nodes.filter(({ Paths }) => !Paths).map(({ ID }) => ID),
    ]);

  const emptyKind = mounted.isWritten || mounted.declared === "data" ? "data" : "configuration";
  if (!isReset && cluster.Others?.some(({ Created }) => Created.includes(path)))
    return { Kind: emptyKind, Volume: volumeName(name, shown) };

  const otherCheckoutPath = isReset ? undefined : known.nodePathOfOtherCheckout(mounted);
  const hasNoFiles = !mounted.hasContent && !cluster.partsOf(shown);
  if (otherCheckoutPath && (hasNoFiles || isDataOnNodes(mounted)))
    return onNodes(otherCheckoutPath, known.recordOf(mounted)?.NodeIDs ?? []);
  const existsOnlyAsUpload = isLocal && cluster.partsOf(shown) && !mounted.hasContent;
  const isEverywhere = nodesWithPath.length === respondingNodes.length && !existsOnlyAsUpload;
  const mayBeHiddenByRole = cluster.Limited && !isLocal;
  if (isEverywhere || classifyPath(path).isInterface || mayBeHiddenByRole)
    return onNodes(path, nodesWithPath);
  if (nodesWithPath.length > 0 && (isDataOnNodes(mounted) || hasNoFiles)) return onNodes(path, nodesWithPath);
  if (mounted.mayUpload && mounted.local === "other") return onNodes(path, nodesWithPath);

  const isMissing = mounted.mayUpload ? mounted.local === "nothing" : !mounted.hasContent;
  // Configuration that an earlier deployment uploaded, and that this machine lacks.
  if (!mounted.hasContent && cluster.partsOf(shown) && !isReset && mounted.declared !== "data") {
    const isFile =
      cluster.Memory.Sent.find(({ Source }) => Source === shown)?.Entries[0]?.Digest !== "folder";
    if (isFile || mounted.guess() === "configuration") return { Kind: "configuration" };
    throw new Error(
      "it was uploaded as configuration and is now mounted writable, but its files are missing locally",
    );
  }
  if (isMissing && uses.some(({ mount }) => mount.bind?.create_host_path)) {
    const withProject = isLocal ? nodesWith(stack.folder) : [];
    if (withProject.length > 0 || (mounted.isAbsolute && !cluster.Limited)) return onNodes(path, withProject);
  }
  if (isMissing && uses.every(({ mount }) => mount.bind?.create_host_path === false))
    throw new Error("it does not exist on this machine or on any node, and create_host_path is false");
  const silent = cluster.Nodes.find(({ Paths }) => !Paths);
  if (silent && isMissing && !isLocal && mounted.isWritten && !isReset)
    throw new Error(
      `${silent.Hostname} did not respond, and may have it: try again, or start empty with a named volume or create_host_path: true`,
    );
  const Kind = kindOf(context, mounted);
  if (Kind === "configuration" && !isMissing) return { Kind };
  if (mounted.declared === "configuration")
    throw new Error("it is declared as configuration, but is missing locally");
  if (mounted.mayUpload && mounted.hasContent)
    return { Kind, Volume: volumeName(name, shown, true), Subpath: SENT_SUBPATH };
  const keepsVolumes = !isReset && known.keepsVolumes(mounted);
  const NodeIDs = isMissing && !keepsVolumes && nodesToCreateOn(mounted, stack, cluster);
  if (NodeIDs) return { ...onNodes(path, NodeIDs), Kind: emptyKind, Created: true };
  return { Kind: emptyKind, Volume: volumeName(name, shown) };
}

/** Whether a node path counts as data. Nothing is uploaded to node paths, so they are never mixed. */
function isDataOnNodes(mounted: MountedPath): boolean {
  if (mounted.declared) return mounted.declared === "data";
  const isNodeSystemPath = !mounted.isLocal && isSystemPath(mounted.path);
  return mounted.isWritten && !isNodeSystemPath && !isConfigurationFile(mounted);
}

/**
 * Narrows a node path to the nodes that have its files. Skipped if the path is already deployed without such a restriction, and
 * on a reset, which is how a user moves off those nodes.
 */
function chooseDataNodes(
  { stack, cluster, known }: PathDecisionContext,
  mounted: MountedPath,
  { NodePath }: RecordedPath,
  isReset: boolean,
): Partial<DataNodes> {
  const nodes = cluster.Nodes.filter(({ Paths }) => Paths?.includes(mounted.path));
  const isDeployed = cluster.mountsOf().some(({ Source }) => Source === mounted.path);
  const recorded = known.recordOf(mounted)?.NodeIDs ?? [];
  const wasChosen = recorded.length > 0 && nodes.some(({ ID }) => !recorded.includes(ID));
  if (isReset || NodePath !== mounted.path || (isDeployed && !wasChosen)) return {};
  const { ids, warning } = findDataNodes(mounted, stack, nodes);
  return { ...(ids.length < nodes.length && { ids }), ...(!isDeployed && { warning }) };
}
