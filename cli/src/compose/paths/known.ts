// Locates a stack's existing data: from its path records, or for a path without one, from the volumes' names and the services' mounts.

import { homedir } from "node:os";
import { basename, dirname, posix, resolve } from "node:path";
import type { RecordedPath, SentListing } from "@creel/shared/api/stack-records";
import type { StackPaths } from "@creel/shared/api/stacks";
import { isPlaceholder, isWithin } from "@creel/shared/data-files";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { PATH_LABEL, volumeName } from "@creel/shared/volume-mounts";
import { pathWithin } from "./local.ts";
import { MountedPath, type StackMounts } from "./mounted.ts";
import { lastFolder } from "./moved.ts";

/** A mount of a service that is deployed. */
export interface DeployedMount {
  Type?: string | null;
  Source?: string | null;
  Target?: string | null;
  ReadOnly?: boolean | null;
  BindOptions?: { CreateMountpoint?: boolean | null } | null;
  VolumeOptions?: { Labels?: Record<string, string> | null } | null;
}

/** The cluster's paths and volumes, and the current mounts of the stack's services. */
export interface ClusterPaths extends Pick<StackPaths, "Nodes" | "Volumes" | "Memory" | "Others"> {
  /** The user's role can see only granted paths. */
  Limited?: boolean;
  /** The paths are for a one-off task, so no deployment records them. */
  isOneOff?: boolean;
  /** The mounts of the service with this compose key, or of all services. */
  mountsOf(service?: string): DeployedMount[];
  /** The chunk ids of a path's deployed files. */
  partsOf(shown: string): string[] | undefined;
  /** Whether a service mounts the path's uploaded files read-write. */
  isSentWritable?(shown: string): boolean;
}

export class KnownData {
  readonly #name: string;
  readonly #stack: StackMounts;
  readonly #cluster: ClusterPaths;
  readonly #records: RecordedPath[];
  /** The records of data by their paths on this machine, if the last deployment's compose file was in another folder. */
  readonly #moved: Map<string, RecordedPath>;

  constructor(name: string, stack: StackMounts, cluster: ClusterPaths) {
    this.#name = name;
    this.#stack = stack;
    this.#cluster = cluster;
    this.#records = cluster.Memory.Paths;
    const data = this.#records.filter(({ Kind, Path }) => Kind !== "configuration" && Path.startsWith("."));
    const last = data.length > 0 ? lastFolder(cluster.Memory.Source, stack.folder) : undefined;
    this.#moved = new Map(
      last && last !== stack.folder ? data.map((each) => [resolve(last, each.Path), each]) : [],
    );
  }

  /** Unmounted paths that may still have data: previously mounted paths, and ancestors of the mounted ones. */
  otherPaths(mounted: MountedPath[]): MountedPath[] {
    const { folder } = this.#stack;
    const labelled = this.#cluster
      .mountsOf()
      .flatMap(({ VolumeOptions: o }) => o?.Labels?.[PATH_LABEL] ?? []);
    const taken = new Set(mounted.flatMap((each) => [each.shown, this.recordOf(each)?.Path]));
    const earlier = [...this.#records.map(({ Path }) => Path), ...labelled]
      .filter((shown) => !taken.has(shown))
      .map(
        (shown) => new MountedPath(this.#stack, resolve(folder, shown.replace(/^~/, homedir())), [], shown),
      );
    const ancestorsOf = (path: string): string[] =>
      dirname(path) === path ? [] : [dirname(path), ...ancestorsOf(dirname(path))];
    const parents = mounted.flatMap(({ path, isLocal }) =>
      ancestorsOf(path)
        .filter((each) => !isLocal || pathWithin(folder, each) !== undefined)
        .map((each) => new MountedPath(this.#stack, each, [])),
    );
    const byPath = new Map([...parents, ...earlier].map((each) => [each.path, each]));
    return [...byPath.values()].filter(({ path }) => !mounted.some((each) => each.path === path));
  }

  /** The stored record of a path, of any kind. */
  recordOf({ shown, path, isAbsolute }: MountedPath): RecordedPath | undefined {
    const isSame = ({ Path, Absolute, NodePath }: RecordedPath) => [Path, Absolute, NodePath].includes(path);
    const moved = this.#moved.get(path);
    return (
      this.#records.find(({ Path }) => Path === shown) ??
      (isAbsolute ? this.#records.find(isSame) : undefined) ??
      (moved && { ...moved, Path: shown })
    );
  }

  /** Where the cluster has data under this path; undefined if it has none. */
  find(mounted: MountedPath): RecordedPath | undefined {
    const record = this.recordOf(mounted);
    if (record && record.Kind !== "configuration") return record;
    if (record && (mounted.declared === "configuration" || (!mounted.isWritten && !mounted.declared)))
      return undefined;
    return this.#findInVolume(mounted);
  }

  /** Whether this path or any data path was missing in an earlier deployment, and became a volume. */
  keepsVolumes({ shown }: MountedPath): boolean {
    const created = this.#records.filter(({ Volume, Subpath }) => Volume && !Subpath);
    return created.some(({ Path, Kind }) => Kind === "data" || Path === shown);
  }

  /** The node path that a deployment from another checkout of the project mounted for this path. */
  nodePathOfOtherCheckout(mounted: MountedPath): string | undefined {
    const { uses, path, isLocal } = mounted;
    const record = this.recordOf(mounted);
    if (record || !isLocal) return record?.NodePath === path ? undefined : (record?.NodePath ?? undefined);
    const isFree = (source: string) => !this.#records.some(({ NodePath }) => NodePath === source);
    return uses
      .flatMap(({ service, mount }) =>
        this.#cluster
          .mountsOf(service)
          .filter(({ Type, Target }) => Type === "bind" && Target === mount.target),
      )
      .map(({ Source }) => Source ?? "")
      .find((source) => source !== path && posix.basename(source) === basename(path) && isFree(source));
  }

  #findInVolume(mounted: MountedPath): RecordedPath | undefined {
    const { shown: Path, isWritten, uses } = mounted;
    const { Volumes, Memory, mountsOf } = this.#cluster;
    const [sent, created] = [volumeName(this.#name, Path, true), volumeName(this.#name, Path)];
    const mountsOfVolume = (volume: string) => mountsOf().filter(({ Source }) => Source === volume);
    const isUsed = (volume: string) => mountsOfVolume(volume).length > 0;
    if (isUsed(sent) || (Volumes.includes(sent) && !isUsed(created))) {
      const listing = Memory.Sent.find(({ Source }) => Source === Path);
      // No service has the files if only one-off tasks have used the volume, or after `down`.
      const isData = listing
        ? hasOnlyData(listing)
        : mounted.hasContent && mounted.isLocalFile && mounted.guess() !== "mixed";
      return { Path, Kind: isData ? "data" : "mixed", Volume: sent, Subpath: SENT_SUBPATH };
    }
    // A volume that was only ever mounted read-only is empty.
    const mayHaveData =
      isWritten || uses.length === 0 || mountsOfVolume(created).some(({ ReadOnly }) => !ReadOnly);
    return (isUsed(created) || Volumes.includes(created)) && mayHaveData
      ? { Path, Kind: "data", Volume: created }
      : undefined;
  }
}

/** Whether the upload was a single file, or a directory of only data files such as databases. */
function hasOnlyData({ Entries, Kept }: SentListing): boolean {
  const files = Entries.filter(({ Path, Digest }) => Digest !== "folder" && !isPlaceholder(Path));
  return (
    files.length > 0 && files.every(({ Path }) => Path === "" || Kept.some((each) => isWithin(each, Path)))
  );
}
