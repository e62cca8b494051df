// What each path of a stack is, and where.
import { basename, dirname, posix } from "node:path";
import type { RecordedPath } from "@creel/shared/api/stack-records";
import { isSystemPath } from "@creel/shared/data-files";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { trackedFiles } from "./git.ts";
import { type Holders, holdersOf } from "./holders.ts";
import { type ClusterPaths, type KnownData, volumeName } from "./known.ts";
import { isLocalData, pathWithin } from "./local.ts";
import type { MountedPath, Mounting } from "./mounted.ts";

/** What a path is, and where. */
export interface Decision {
  mounted: MountedPath;
  record: RecordedPath;
  /** The cluster has no data under it yet. */
  isNew: boolean;
  /** The folder with data that it is a part of. */
  outer?: Decision;
  /** It is not certain which node has its data. */
  doubt?: string | undefined;
}

/** What the decisions go by. */
export interface Facts {
  name: string;
  stack: Mounting;
  cluster: ClusterPaths;
  known: KnownData;
  /** The paths that are to be decided anew, as they are shown. */
  reset: string[];
}

/** Decides on a path, after the folders above it. Undefined for one that is not mounted and has no data. */
export function decide(facts: Facts, mounted: MountedPath, earlier: Decision[]): Decision | undefined {
  const isReset = facts.reset.includes(mounted.shown);
  const known = isReset ? undefined : facts.known.find(mounted);
  const outer = earlier.findLast(
    (each) =>
      each.record.Kind !== "configuration" &&
      each.mounted.isLocal === mounted.isLocal &&
      mounted.isWithin(each.mounted),
  );
  const root = outer?.outer ?? outer;
  if (known && !isFileInPlaceOfFolder(mounted, known)) {
    const isPart = known.Volume && known.Volume === root?.record.Volume;
    return { mounted, record: confirmed(mounted, known), isNew: false, ...(isPart && { outer: root }) };
  }
  if (mounted.uses.length === 0) return undefined;
  // what the stack has sent as configuration does not vanish into a folder around it
  const staysCopy =
    !isReset &&
    facts.cluster.partsOf(mounted.shown) &&
    (!mounted.hasContent || kindOf(facts, mounted) === "configuration");
  const part = outer && !staysCopy && partOf(facts, outer, mounted);
  if (part) return { mounted, record: part, isNew: false, ...(root && { outer: root }) };
  const record = { Path: mounted.shown, ...placeAnew(facts, mounted, isReset) };
  const { ids, doubt } = chooseHolders(facts, mounted, record, isReset);
  if (ids) record.NodeIDs = ids;
  return {
    doubt,
    mounted,
    record: mounted.isAbsolute ? { ...record, Absolute: mounted.path } : record,
    isNew: true,
  };
}

/**
 * What a path without data is. A writable file that is deployed as a copy stays one, because a volume would tie running replicas to one
 * node. So does one of a one-off task, which gets no record, without which its volume would later count as data.
 */
function kindOf({ cluster, reset }: Facts, mounted: MountedPath): RecordedPath["Kind"] {
  const kind = mounted.guess();
  if (kind !== "mixed" || !mounted.isLocalFile) return kind;
  const isCopy = cluster.isSentWritable?.(mounted.shown) && !reset.includes(mounted.shown);
  return isCopy || !cluster.Memory.Recording ? "configuration" : kind;
}

/** A file that was missing at first has become an empty folder, which is of no use. */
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

/** Data stays what it is; the file can only make more of a folder data. */
function confirmed({ declared, shown }: MountedPath, known: RecordedPath): RecordedPath {
  if (declared === "configuration")
    throw new Error(
      `as configuration it would hide what tasks have written to ${known.Volume ? `volume ${known.Volume}` : known.NodePath}: to stop using that data, use --reset-path ${shown}`,
    );
  return declared ? { ...known, Kind: declared } : known;
}

/** The place of a path within a folder that has data; undefined if it needs one of its own. */
function partOf(facts: Facts, outer: Decision, mounted: MountedPath): RecordedPath | undefined {
  const { Kind, Volume, Subpath, NodePath, NodeIDs } = outer.record;
  if (mounted.declared === "configuration") return undefined;
  if (isConfigurationFile(mounted)) {
    const isTracked = trackedFiles(dirname(mounted.path))?.includes(basename(mounted.path));
    if (Kind === "mixed" ? kindOf(facts, mounted) !== "mixed" : isTracked && Volume) return undefined;
  }
  const isData = Kind === "data" || mounted.guess() === "data";
  // so that the image can prepare it, as it does with a volume
  if (outer.isNew && Kind === "mixed" && isData) return undefined;
  const within = pathWithin(outer.mounted.path, mounted.path) ?? "";
  const place = NodePath
    ? { NodePath: posix.join(NodePath, within), NodeIDs }
    : { Volume, Subpath: posix.join(Subpath ?? "", within) };
  return { Path: mounted.shown, Kind: isData ? "data" : "mixed", ...place };
}

function placeAnew(facts: Facts, mounted: MountedPath, isReset: boolean): Omit<RecordedPath, "Path"> {
  const { name, stack, cluster, known } = facts;
  const { path, shown, uses, isLocal } = mounted;
  const asked = cluster.Nodes.filter(({ Paths }) => Paths);
  const nodesWith = (wanted: string) =>
    asked.filter(({ Paths }) => Paths?.includes(wanted)).map(({ ID }) => ID);
  const having = nodesWith(path);
  const onNodes = (NodePath: string, ids: string[]) => ({
    Kind: isDataOnNodes(mounted) ? ("data" as const) : ("configuration" as const),
    NodePath,
    NodeIDs: ids.length === cluster.Nodes.length ? [] : ids,
  });
  const mayExist = having.length > 0 || asked.length < cluster.Nodes.length || cluster.Limited;
  const isBound = cluster.mountsOf().some(({ Type, Source }) => Type === "bind" && Source === path);
  if (isBound && mayExist && !(isReset && isLocal && having.length === 0))
    return onNodes(path, [...having, ...cluster.Nodes.filter(({ Paths }) => !Paths).map(({ ID }) => ID)]);

  const other = isReset ? undefined : known.ofOtherCopy(mounted);
  const lacksIt = !mounted.hasContent && !cluster.partsOf(shown);
  if (other && (lacksIt || isDataOnNodes(mounted)))
    return onNodes(other, known.recordOf(mounted)?.NodeIDs ?? []);
  const isEverywhere =
    having.length === asked.length && !(isLocal && cluster.partsOf(shown) && !mounted.hasContent);
  if (isEverywhere || /\.sock$|^\/(dev|proc|sys)\//.test(path) || (cluster.Limited && !isLocal))
    return onNodes(path, having);
  if (having.length > 0 && (isDataOnNodes(mounted) || lacksIt)) return onNodes(path, having);
  if (mounted.maySend && mounted.local === "other") return onNodes(path, having);

  const isMissing = mounted.maySend ? mounted.local === "nothing" : !mounted.hasContent;
  // configuration that an earlier client has sent
  if (!mounted.hasContent && cluster.partsOf(shown) && !isReset && mounted.declared !== "data") {
    const isFile =
      cluster.Memory.Sent.find(({ Source }) => Source === shown)?.Entries[0]?.Digest !== "folder";
    if (isFile || mounted.guess() === "configuration") return { Kind: "configuration" };
    throw new Error(
      "it was sent as configuration and is now written to, but this machine does not have its files",
    );
  }
  if (isMissing && uses.some(({ mount }) => mount.bind?.create_host_path)) {
    const withProject = isLocal ? nodesWith(stack.folder) : [];
    if (withProject.length > 0 || (mounted.isAbsolute && !cluster.Limited)) return onNodes(path, withProject);
  }
  if (isMissing && uses.every(({ mount }) => mount.bind?.create_host_path === false))
    throw new Error("it does not exist on this machine or on any node, and create_host_path is false");
  const Kind = kindOf(facts, mounted);
  if (Kind === "configuration" && !isMissing) return { Kind };
  if (mounted.declared === "configuration")
    throw new Error("it is configuration, but this machine does not have it");
  if (mounted.maySend && mounted.hasContent)
    return { Kind, Volume: volumeName(name, shown, true), Subpath: SENT_SUBPATH };
  return { Kind: mounted.isWritten ? "data" : Kind, Volume: volumeName(name, shown) };
}

/** Nothing is sent to a folder of a node, so all that tasks can write to there is data. */
function isDataOnNodes(mounted: MountedPath): boolean {
  if (mounted.declared) return mounted.declared === "data";
  return (
    mounted.isWritten && !(!mounted.isLocal && isSystemPath(mounted.path)) && !isConfigurationFile(mounted)
  );
}

/** A path that is deployed on all nodes which have it stays so. A reset is how a user leaves the node with the files. */
function chooseHolders(
  { stack, cluster, known }: Facts,
  mounted: MountedPath,
  { NodePath }: RecordedPath,
  isReset: boolean,
): Partial<Holders> {
  const nodes = cluster.Nodes.filter(({ Paths }) => Paths?.includes(mounted.path));
  const isDeployed = cluster.mountsOf().some(({ Source }) => Source === mounted.path);
  const recorded = known.recordOf(mounted)?.NodeIDs ?? [];
  const wasChosen = recorded.length > 0 && nodes.some(({ ID }) => !recorded.includes(ID));
  if (isReset || NodePath !== mounted.path || (isDeployed && !wasChosen)) return {};
  const { ids, doubt } = holdersOf(mounted, stack, nodes);
  return { ...(ids.length < nodes.length && { ids }), ...(!isDeployed && { doubt }) };
}
