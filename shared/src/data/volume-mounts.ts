import { createHash } from "node:crypto";
import { posix } from "node:path";
import { digestOf } from "../docker/image-reference.ts";
import type { TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";

/** A node reports at most this many volumes to the managers. */
export const MAX_REPORTED_VOLUMES = 2_000;

/** The name prefix of the temporary volumes that a restore or move writes to. */
export const SCRATCH_PREFIX = "creel-scratch-";

/** The fields that say what is mounted. */
export type MountSource = Pick<Mount, "type" | "source"> & Partial<Mount>;

/** Whether the mount is that of a named volume. */
export function isNamedVolume({ type, source }: MountSource): boolean {
  return type === "volume" && source !== "";
}

/** The name of the volume that backs a path. Uploaded files (`isSent`) are in its `SENT_SUBPATH`. */
export function volumeName(stack: string, shown: string, isSent = false): string {
  const slug =
    shown
      .replace(/[^a-zA-Z0-9]+/g, "-")
      .slice(-40)
      .replace(/^-|-$/g, "") || "project";
  const hash = createHash("sha256").update(shown).digest("hex").slice(0, 6);
  return `${stack}_${slug}-${hash}${isSent ? "-sent" : ""}`;
}

/** The volume label that records which compose file path the volume stores. */
export const PATH_LABEL = "creel.path";
/** Marks an anonymous volume that `creel up` has named so that it outlasts its task. The value is the mount target. */
export const ANONYMOUS_LABEL = "creel.anonymous";

/** Marks a volume that holds another volume's replaced content. The value is that volume's name. */
export const REPLACED_LABEL = "creel.replaced";

/** Records the last service that had a volume as its data: see worker/src/engine/volume-facts.ts. The API does not show it. */
export const USED_LABEL = "creel.used";

/** How long a restore can be undone. */
export const UNDO_MS = 30 * 24 * 3_600_000;

/** Whether a backup subject is a host directory or file. Those are named by absolute path, which is never a valid volume name. */
export function isFolder(name: string): boolean {
  return name.startsWith("/");
}

/** The host path behind a bind mount, or behind a local volume with `o: bind`. */
export function hostPathOf(mount: MountSource): string | undefined {
  const { type, source, volumeDriver = "", volumeOptions = {} } = mount;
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
