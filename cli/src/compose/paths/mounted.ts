import { posix } from "node:path";
import { isPlaceholder, isSystemPath } from "@creel/shared/data-files";
import type { LoadedStack } from "../load.ts";
import type { Model, Mount } from "../model.ts";
import { trackedFiles } from "./git.ts";
import { findData, isLocalData, type LocalKind, localKind, pathWithin } from "./local.ts";

/** The keys of a mount with which the file says what its path is, and that it is not to be sent. */
export const KIND_KEY = "x-creel-kind";
export const SEND_KEY = "x-creel-send";

/** What the places of paths depend on: the services' mounts, and the folder of their project. */
export interface Mounting extends Pick<LoadedStack, "folder" | "localPaths" | "positions"> {
  model: Pick<Model, "services">;
}

/** A mount of a service, with its key in the file. */
export interface Use {
  service: string;
  mount: Mount;
  key: string;
}

/** The paths that the stack's services mount, with the uses of each. */
export function boundPaths({ model }: Mounting): Map<string, Use[]> {
  const found = new Map<string, Use[]>();
  for (const [service, { volumes = [] }] of Object.entries(model.services))
    for (const [i, mount] of volumes.entries())
      if (mount.type === "bind" && mount.source !== undefined && !mount.source.includes("{{"))
        found.set(mount.source, [
          ...(found.get(mount.source) ?? []),
          { service, mount, key: `services.${service}.volumes[${i}]` },
        ]);
  return found;
}

/** A path as the file and this machine have it. The machine is only looked at when that is asked for. */
export class MountedPath {
  /** On this machine. */
  readonly path: string;
  /** The same on every client. */
  readonly shown: string;
  readonly uses: Use[];
  /** Whether it is named from the project or the home folder: only then the client's is meant. */
  readonly isLocal: boolean;
  /** Whether the file has it as an absolute path. */
  readonly isAbsolute: boolean;
  readonly isWritten: boolean;
  readonly #stack: Mounting;
  #local: LocalKind | undefined;

  constructor(stack: Mounting, path: string, uses: Use[], shown?: string) {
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

  /** Whether this machine has files there. One that it may not look into has. */
  get hasContent(): boolean {
    try {
      return this.isLocalFile || this.local === "folder";
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EACCES") throw error;
      return true;
    }
  }

  /** What the file says that it is. Throws if that is no kind, or its mounts disagree. */
  get declared(): "data" | "configuration" | undefined {
    const [kind, other] = new Set(this.#values(KIND_KEY));
    if (other !== undefined) throw new Error(`its mounts have different values of ${KIND_KEY}`);
    if (kind === "configuration" && !this.maySend)
      throw new Error(`configuration has to be sent: leave out ${SEND_KEY}`);
    if (kind === "data" || kind === "configuration") return kind;
    if (kind !== undefined) throw new Error(`${KIND_KEY} must be data or configuration, not ${kind}`);
    return this.maySend ? undefined : "data";
  }

  get maySend(): boolean {
    const values = this.#values(SEND_KEY);
    if (values.some((value) => value !== "true" && value !== "false"))
      throw new Error(`${SEND_KEY} must be true or false`);
    return !values.includes("false");
  }

  /** What it is, if the stack has no record of it. */
  guess(): "data" | "configuration" | "mixed" {
    if (this.declared) return this.declared;
    if (!this.isWritten || (!this.isLocal && isSystemPath(this.path))) return "configuration";
    if (this.local === "other") return "configuration";
    if (this.local === "file") return isLocalData(this.path) ? "data" : "mixed";
    if (this.local !== "folder") return "data";
    const tracked = trackedFiles(this.path);
    if (tracked?.some((name) => !isPlaceholder(name))) return "mixed";
    // git keeps the folder, but none of what is in it
    if (tracked?.length) return "data";
    const { data, hasMore } = findData(this.path, (name) => this.isCovered(name));
    return data.length > 0 && !hasMore ? "data" : "mixed";
  }

  /** Whether it is within that folder, and not the folder itself. A node's root folder has nothing of the stack. */
  isWithin(folder: MountedPath): boolean {
    return Boolean(pathWithin(folder.path, this.path)) && (folder.isLocal || !isSystemPath(folder.path));
  }

  /** Whether none of its users would see this path within it, since each mounts something else there. */
  isCovered(name: string): boolean {
    const covers = ({ service, mount }: Use) =>
      this.#stack.model.services[service]?.volumes?.some(
        ({ target }) => posix.relative(mount.target, target) === name,
      );
    return name !== "" && this.uses.length > 0 && this.uses.every(covers);
  }

  #values(key: string): string[] {
    return this.uses.flatMap(({ mount }) => (key in mount ? String(Reflect.get(mount, key)) : []));
  }
}
