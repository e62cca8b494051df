import { posix, resolve } from "node:path";
import { isPlaceholder } from "@creel/shared/data-files";
import { isSystemPath } from "@creel/shared/mount-kinds";
import type { LoadedStack } from "../load.ts";
import type { Model, Mount } from "../model.ts";
import { trackedFiles } from "./git.ts";
import { findData, isLocalData, type LocalKind, localKind, pathWithin } from "./local.ts";

/** Mount extension keys that declare a path's kind, and disable its upload. */
export const KIND_KEY = "x-creel-kind";
export const SEND_KEY = "x-creel-send";

/** The part of a loaded stack that is needed to resolve bind mounts. */
export interface StackMounts extends Pick<LoadedStack, "folder" | "localPaths" | "positions"> {
  model: Pick<Model, "services"> & Partial<Pick<Model, "volumes">>;
  files?: string[];
}

/** The paths that show that a node has the project. Its directory alone may be one that every machine has, such as `/root`. */
export function projectPaths({ folder, files = [] }: StackMounts): string[] {
  return [folder, ...files.slice(0, 1).map((file) => resolve(file))];
}

/** A mount of a service, with its key in the file. */
export interface MountUse {
  service: string;
  mount: Mount;
  key: string;
}

/** The paths that the stack's services mount, with the uses of each. */
export function boundPaths({ model }: StackMounts): Map<string, MountUse[]> {
  const found = new Map<string, MountUse[]>();
  for (const [service, { volumes = [] }] of Object.entries(model.services))
    for (const [i, mount] of volumes.entries())
      if (mount.type === "bind" && mount.source !== undefined && !mount.source.includes("{{"))
        found.set(mount.source, [
          ...(found.get(mount.source) ?? []),
          { service, mount, key: `services.${service}.volumes[${i}]` },
        ]);
  return found;
}

/** A bind mount source, as the compose file and the local disk describe it. The disk is read lazily. */
export class MountedPath {
  /** The absolute path on this machine. */
  readonly path: string;
  /** The portable form, such as `./data`, which is the same on every client. Used in records and messages. */
  readonly shown: string;
  readonly uses: MountUse[];
  /** Whether the path is project- or home-relative. Only such paths refer to the client's files. */
  readonly isLocal: boolean;
  /** Whether the compose file writes it as an absolute path. */
  readonly isAbsolute: boolean;
  readonly isWritten: boolean;
  readonly #stack: StackMounts;
  #local: LocalKind | undefined;

  constructor(stack: StackMounts, path: string, uses: MountUse[], shown?: string) {
    const inProject = pathWithin(stack.folder, path);
    const written = stack.localPaths.get(path);
    const isInProject = inProject !== undefined && (written !== undefined || stack.folder !== "/");
    this.#stack = stack;
    this.path = path;
    this.uses = uses;
    this.shown = shown ?? (isInProject ? `./${inProject}` : (written ?? path));
    this.isLocal = shown === undefined ? isInProject || written !== undefined : !shown.startsWith("/");
    this.isAbsolute = written === undefined && uses.length > 0;
    this.isWritten = uses.some(({ mount }) => !mount.read_only);
  }

  get local(): LocalKind {
    this.#local ??= this.isLocal ? localKind(this.path) : "nothing";
    return this.#local;
  }

  get isLocalFile(): boolean {
    return this.local === "file" || this.local === "empty file";
  }

  /** Whether the path has local files. An unreadable path is assumed to have some. */
  get hasContent(): boolean {
    try {
      return this.isLocalFile || this.local === "folder";
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EACCES") throw error;
      return true;
    }
  }

  /** The kind that the compose file declares. Throws if it is invalid or the path's mounts disagree. */
  get declared(): "data" | "configuration" | undefined {
    const [kind, other] = new Set(this.#extensionValues(KIND_KEY));
    if (other !== undefined) throw new Error(`its mounts have different values of ${KIND_KEY}`);
    if (kind === "configuration" && !this.mayUpload)
      throw new Error(`configuration must be uploaded: remove ${SEND_KEY}`);
    if (kind === "data" || kind === "configuration") return kind;
    if (kind !== undefined) throw new Error(`${KIND_KEY} must be data or configuration, not ${kind}`);
    return this.mayUpload ? undefined : "data";
  }

  get mayUpload(): boolean {
    const values = this.#extensionValues(SEND_KEY);
    if (values.some((value) => value !== "true" && value !== "false"))
      throw new Error(`${SEND_KEY} must be true or false`);
    return !values.includes("false");
  }

  /** Infers the kind of a path that has no record. */
  guess(): "data" | "configuration" | "mixed" {
    if (this.declared) return this.declared;
    if (!this.isWritten || (!this.isLocal && isSystemPath(this.path))) return "configuration";
    if (this.local === "other") return "configuration";
    if (this.local === "file") return isLocalData(this.path) ? "data" : "mixed";
    if (this.local !== "folder") return "data";
    const tracked = trackedFiles(this.path);
    if (tracked?.some((name) => !isPlaceholder(name))) return "mixed";
    // Git tracks only placeholders here, so the contents are data.
    if (tracked?.length) return "data";
    const { data, hasMore } = findData(this.path, (name) => this.isCovered(name));
    return data.length > 0 && !hasMore ? "data" : "mixed";
  }

  /** Whether this path is strictly inside `folder`. A node's system directories, such as `/`, never count as parents. */
  isWithin(folder: MountedPath): boolean {
    return Boolean(pathWithin(folder.path, this.path)) && (folder.isLocal || !isSystemPath(folder.path));
  }

  /** Whether every service that mounts this path shadows the subpath `name` with another mount. */
  isCovered(name: string): boolean {
    const covers = ({ service, mount }: MountUse) =>
      this.#stack.model.services[service]?.volumes?.some(
        ({ target }) => posix.relative(mount.target, target) === name,
      );
    return name !== "" && this.uses.length > 0 && this.uses.every(covers);
  }

  #extensionValues(key: string): string[] {
    return this.uses.flatMap(({ mount }) => (key in mount ? String(Reflect.get(mount, key)) : []));
  }
}
