// Resolves a stack's bind mounts for a cluster: classifies each path (decide.ts), and collects the files to upload (upload.ts).

import { posix, resolve } from "node:path";
import type { RecordedPath } from "@creel/shared/api/stack-records";
import { invalid } from "@creel/shared/errors";
import { fileErrorText } from "../../error.ts";
import { didYouMean, Problems, positionOf } from "../problems.ts";
import { decidePath, type PathDecision } from "./decide.ts";
import { type ClusterPaths, KnownData } from "./known.ts";
import { newBudget } from "./local.ts";
import { boundPaths, MountedPath, SEND_KEY, type StackMounts } from "./mounted.ts";
import { DataLossError, type DataNotice, type PathUpload, planUpload, type UploadOptions } from "./upload.ts";

const UPLOAD_HINT = `add it to the image, or copy it to the nodes; if it is data, set ${SEND_KEY}: false on its mount`;
/** The note of an ordinary host path, which exists on all nodes. */
export const HOST_PATH_NOTE = "mounting the host path";

/** How tasks get a bind-mounted path, or a data path nested in one. */
export interface ResolvedPath extends PathUpload {
  /** The portable form of the path, the same on every client. */
  shown: string;
  record: RecordedPath;
  /** The keys of the services that mount it. */
  users: string[];
  kind: "nodes" | "sent" | "created";
  /** The path that owns the volume and the files: this one, or the enclosing data directory. */
  root: string;
  /** Whether the path needs its own entry in the stack's records. */
  isRecorded: boolean;
  /** The path's previous record must be discarded. */
  isReset: boolean;
  /** A node creates it as a folder if it is missing. */
  isCreated: boolean;
  constraints: string[];
}

/** `--overwrite`, `--reset-path`, and the keys of the services to deploy (default: all). */
export interface ResolvePathsOptions {
  overwrite?: string[] | undefined;
  resetPath?: string[] | undefined;
  keys?: string[];
}

/** Resolves the paths, keyed by absolute local path, and reads the files to upload. Throws one error with all problems. */
export function resolveBindPaths(
  name: string,
  stack: StackMounts,
  cluster: ClusterPaths,
  { keys = Object.keys(stack.model.services), ...o }: ResolvePathsOptions = {},
): Map<string, ResolvedPath> {
  const problems = new Problems();
  const isDeployed = ({ uses }: MountedPath) => uses.some(({ service }) => keys.includes(service));
  const report = ({ shown, uses }: MountedPath, error: unknown, hint = "") => {
    const key = uses[0]?.key ?? "";
    problems.add(positionOf(key, stack.positions), key, `${shown}: ${fileErrorText(error)}`, hint);
  };
  const known = new KnownData(name, stack, cluster);
  const mounted = [...boundPaths(stack)].map(([path, uses]) => new MountedPath(stack, path, uses));
  // Parents before children.
  const all = [...mounted, ...known.otherPaths(mounted)].sort(
    (a, b) => a.path.length - b.path.length || (a.path < b.path ? -1 : 1),
  );
  const [reset = [], overwrite = []] = [o.resetPath, o.overwrite].map((given = []) =>
    given.map((text) => pathNamed(text, stack, all)),
  );

  const decisions: PathDecision[] = [];
  for (const each of all) {
    try {
      const decision = decidePath({ name, stack, cluster, known, reset }, each, decisions);
      if (decision) decisions.push(decision);
    } catch (error) {
      if (isDeployed(each)) report(each, error, (error as NodeJS.ErrnoException).code ? UPLOAD_HINT : "");
    }
  }

  const options: UploadOptions = { cluster, budget: newBudget(), decisions, overwrite };
  const needed = neededBy(decisions, isDeployed);
  const uploads = new Map<PathDecision, PathUpload>();
  for (const root of decisions.filter((each) => needed.has(each) && !each.outer && !each.record.NodePath)) {
    try {
      uploads.set(root, planUpload(root, options));
    } catch (error) {
      const nodesWithPath = cluster.Nodes.filter(({ Paths }) => Paths?.includes(root.mounted.path));
      // If configuration cannot be uploaded, fall back to the nodes that have the path.
      if (!root.record.Volume && nodesWithPath.length > 0)
        root.record = {
          ...root.record,
          NodePath: root.mounted.path,
          NodeIDs: nodesWithPath.map(({ ID }) => ID),
        };
      else report(root.mounted, error, error instanceof DataLossError ? "" : UPLOAD_HINT);
    }
  }
  problems.throwIfAny();
  const isReset = ({ mounted: each, isNew }: PathDecision) =>
    reset.includes(each.shown) ||
    (isNew && (known.recordOf(each)?.Kind ?? "configuration") !== "configuration");
  return new Map(
    [...needed].map((each) => [
      each.mounted.path,
      { ...toResolvedPath(each, uploads, cluster), isReset: isReset(each) },
    ]),
  );
}

/** The paths that the deployed services mount, their enclosing data directories, and data paths nested in them. */
function neededBy(
  decisions: PathDecision[],
  isDeployed: (mounted: MountedPath) => boolean,
): Set<PathDecision> {
  const used = decisions.filter(({ mounted }) => isDeployed(mounted));
  const inner = decisions.filter(
    ({ mounted, record, outer }) =>
      !outer &&
      record.Kind !== "configuration" &&
      used.some((each) => each.mounted.isLocal === mounted.isLocal && mounted.isWithin(each.mounted)),
  );
  return new Set([...used, ...used.flatMap(({ outer }) => outer ?? []), ...inner]);
}

/** Resolves an option's value to a mounted path. It may be relative to the project or to the working directory. */
function pathNamed(text: string, { folder }: StackMounts, all: MountedPath[]): string {
  const at = (path: string) => all.find((each) => each.path === path);
  const found = all.find(({ shown }) => shown === text) ?? at(resolve(folder, text)) ?? at(resolve(text));
  if (found) return found.shown;
  const hint = didYouMean(
    posix.normalize(text),
    all.map(({ shown }) => shown),
  );
  throw invalid(`the stack does not mount ${text}${hint && `; ${hint}`}`);
}

function toResolvedPath(
  decision: PathDecision,
  uploads: Map<PathDecision, PathUpload>,
  cluster: ClusterPaths,
): Omit<ResolvedPath, "isReset"> {
  const { mounted, record, outer } = decision;
  const base = {
    shown: mounted.shown,
    record,
    users: [...new Set(mounted.uses.map(({ service }) => service))],
    root: (outer ?? decision).record.Path,
    isRecorded: !outer || record.Kind !== outer.record.Kind,
    isCreated: outer !== undefined && !(mounted.hasContent && mounted.isLocalFile),
  };
  const upload = uploads.get(outer ?? decision);
  if (!upload)
    return { ...base, kind: "nodes", files: [], ...resolveNodePath(decision, cluster, base.isCreated) };
  const kind = record.Volume && !(outer ?? decision).record.Subpath ? "created" : "sent";
  const part = outer && {
    note: `stored with ${outer.mounted.shown} in volume ${record.Volume}`,
    notices: [],
  };
  return { ...base, kind, constraints: [], ...upload, ...part };
}

function resolveNodePath(
  { mounted, record, warning }: PathDecision,
  cluster: ClusterPaths,
  isPart: boolean,
): Pick<ResolvedPath, "note" | "notices" | "constraints" | "isCreated"> {
  const { Nodes, isOneOff } = cluster;
  const ids = record.NodeIDs ?? [];
  const isSamePath = record.NodePath === mounted.path;
  const exists = isSamePath && Nodes.some(({ Paths }) => Paths?.includes(mounted.path));
  const isNowhere =
    isSamePath && !cluster.Limited && Nodes.every(({ Paths }) => Paths && !Paths.includes(mounted.path));
  const deployed = cluster
    .mountsOf()
    .find(({ Type, Source }) => Type === "bind" && Source === record.NodePath);
  const isCreated = deployed
    ? Boolean(deployed.BindOptions?.CreateMountpoint)
    : (record.Created ?? (isPart && !exists));
  const names = ids
    .map((id) => Nodes.find(({ ID }) => ID === id)?.Hostname ?? "a node that was removed")
    .join(", ");
  const isData = record.Kind === "data";
  const describe = (): string => {
    if (isNowhere && !isPart)
      return record.Created || mounted.uses.some(({ mount }) => mount.bind?.create_host_path)
        ? `creating the directory on ${names || "the task's node"}; the task is pinned there`
        : "not found on any node; its tasks cannot start until it exists";
    const text = isSamePath ? HOST_PATH_NOTE : `${HOST_PATH_NOTE} ${record.NodePath}`;
    if (ids.length > 0) return `${text} on ${names}`;
    return isData ? `${text}; each task is pinned to the node where it starts` : text;
  };
  const note = describe();
  const isUnsent =
    !isSamePath && isData && !mounted.declared && mounted.uses.length > 0 && mounted.hasContent;
  const notices: DataNotice[] = isUnsent
    ? [{ Kind: "not sent", Text: `${mounted.shown}: ${note}; local files are not uploaded` }]
    : [];
  if (warning) notices.push({ Kind: "unclear", Text: warning });
  // Recorded data needs no constraints: the managers place its tasks. An unresponsive node may have configuration, so it stays
  // eligible.
  const lacking = Nodes.filter(({ ID, Paths }) => !ids.includes(ID) && (Paths || isData));
  const isUnconstrained = ids.length === 0 || (isData && !isOneOff);
  const constraints =
    lacking.length === Nodes.length - 1 && ids.length === 1
      ? [`node.id==${ids[0]}`]
      : lacking.map(({ ID }) => `node.id!=${ID}`);
  return { note, notices, isCreated, constraints: isUnconstrained ? [] : constraints };
}
