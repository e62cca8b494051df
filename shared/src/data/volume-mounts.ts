import { posix } from "node:path";
import type { TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { digestOf } from "../services/image-reference.ts";

/** A node reports at most this many volumes to the managers. */
export const MAX_REPORTED_VOLUMES = 2_000;

/** The name prefix of the temporary volumes that a restore or move writes to. */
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

/** The volume label that records which compose file path the volume stores. */
export const PATH_LABEL = "creel.path";
/** Marks an anonymous volume that `creel up` has named so that it outlasts its task. The value is the mount target. */
export const ANONYMOUS_LABEL = "creel.anonymous";

/** Marks a volume that holds another volume's replaced content. The value is that volume's name. */
export const REPLACED_LABEL = "creel.replaced";

/** How long a restore can be undone. */
export const UNDO_MS = 30 * 24 * 3_600_000;

/** Whether a backup subject is a host directory or file. Those are named by absolute path, which is never a valid volume name. */
export function isFolder(name: string): boolean {
  return name.startsWith("/");
}

/** The host path behind a bind mount, or behind a local volume with `o: bind`. */
export function hostPathOf({ type, source, volumeDriver, volumeOptions }: Mount): string | undefined {
  const isBound = ["", "local"].includes(volumeDriver) && /(^|,)r?bind(,|$)/.test(volumeOptions.o ?? "");
  const device = type === "volume" && isBound ? volumeOptions.device : undefined;
  const path = type === "bind" ? source : device;
  return path !== undefined && isFolder(path) ? posix.resolve(path) : undefined;
}

/** Whether a volume label is user-defined. Only these can be updated, because Creel's and Docker's labels can affect pruning. */
export const isUsersLabel = (name: string): boolean => !/^(creel|com\.docker)\./.test(name);

/** Paths whose content is specific to one run or image. Carrying it over to the next task would hide the new version's files. */
export const EPHEMERAL_PATH: RegExp =
  /^\/(tmp|run|var\/(tmp|run|cache))(\/|$)|\/(node_modules|vendor|\.venv|\.next|__pycache__)$/;

/** Identifies a task's image by digest, because services that build the same image each have their own tag. */
export const imageOf = ({ container }: TaskSpec): string => digestOf(container.image) ?? container.image;

/** The volumes and directories that hold a task's data. */
export const dataOf = ({ container }: TaskSpec): string[] =>
  dataMounts(container.mounts).map(({ source }) => source);

/** The data that `after` inherits from a different image, and may convert to a format that the old image cannot read. */
export function dataOfOtherImage(before: TaskSpec, after: TaskSpec): string[] {
  if (imageOf(before) === imageOf(after)) return [];
  return dataOf(after).filter((source) => dataOf(before).includes(source));
}
