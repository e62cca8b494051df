import { posix } from "node:path";
import type { TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { digestOf } from "../services/image-reference.ts";

/** A node reports at most this many volumes to the managers. */
export const MAX_REPORTED_VOLUMES = 2_000;

/** How the names of the volumes begin that a restore or a move fills. */
export const SCRATCH_PREFIX = "creel-scratch-";

/** Whether the mount is that of a named volume. */
export function isNamedVolume({ type, source }: Mount): boolean {
  return type === "volume" && source !== "";
}

/** The named volumes that a container with these mounts can write to. */
export function writtenVolumes(mounts: readonly Mount[] = []): string[] {
  return mounts.filter((mount) => isNamedVolume(mount) && !mount.readOnly).map(({ source }) => source);
}

/** Paths of a node that are mounted for its sockets, devices, settings or logs. */
const SYSTEM_PATH = /^\/(dev|proc|sys|etc|run|tmp|var\/run|var\/log)(\/|$)|^\/$|\.sock$/;

/** The named volumes and the node's folders in which a container with these mounts can keep data. */
export function dataMounts(mounts: readonly Mount[] = []): Mount[] {
  return mounts.filter(
    (mount) =>
      !mount.readOnly && (isNamedVolume(mount) || (mount.type === "bind" && !SYSTEM_PATH.test(mount.source))),
  );
}

/** A named volume that both containers can write to. */
export function sharedVolume(a: readonly Mount[] = [], b: readonly Mount[] = []): string | undefined {
  const others = writtenVolumes(b);
  return writtenVolumes(a).find((name) => others.includes(name));
}

/** The label of a volume with the path of the compose file that it keeps. */
export const PATH_LABEL = "creel.path";
/** The label of a volume that `creel up` has named, so that it outlasts its task. Its value is where that mounts it. */
export const ANONYMOUS_LABEL = "creel.anonymous";

/** The label with the name of the volume whose former content a volume has. */
export const REPLACED_LABEL = "creel.replaced";

/** A restore can be undone for so long. */
export const UNDO_MS = 30 * 24 * 3_600_000;

/** Whether the name of something that is backed up is that of a folder or file on a node: its path, which no volume can have. */
export function isFolder(name: string): boolean {
  return name.startsWith("/");
}

/** The path on the node that a mount gives a task: of a bind mount, or of a local volume with `o: bind`. */
export function hostPathOf({ type, source, volumeDriver, volumeOptions }: Mount): string | undefined {
  const isBound = ["", "local"].includes(volumeDriver) && /(^|,)r?bind(,|$)/.test(volumeOptions.o ?? "");
  const path = type === "bind" ? source : type === "volume" && isBound ? volumeOptions.device : undefined;
  return path !== undefined && isFolder(path) ? posix.resolve(path) : undefined;
}

/** Whether a volume's label means nothing to Creel or Docker. Only such a one changes later: the others can decide what is pruned. */
export const isUsersLabel = (name: string): boolean => !/^(creel|com\.docker)\./.test(name);

/** What belongs to one run or one image: handed on, it would hide the new version's. */
export const NOT_HANDED_ON: RegExp =
  /^\/(tmp|run|var\/(tmp|run|cache))(\/|$)|\/(node_modules|vendor|\.venv|\.next|__pycache__)$/;

/** By its digest, as each service has its own tag for an image that several build. */
export const imageOf = ({ container }: TaskSpec): string => digestOf(container.image) ?? container.image;

/** The volumes and directories that hold a task's data. */
export const dataOf = ({ container }: TaskSpec): string[] =>
  dataMounts(container.mounts).map(({ source }) => source);

/** The data that `after` takes over from another image, and may convert to a format that this cannot read. */
export function dataOfOtherImage(before: TaskSpec, after: TaskSpec): string[] {
  if (imageOf(before) === imageOf(after)) return [];
  return dataOf(after).filter((source) => dataOf(before).includes(source));
}
