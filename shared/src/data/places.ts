// A place is a node's data root, a volume or a host directory. Its node checks it (worker/src/places), and reports its condition:
//
// | condition | meaning                           | tasks start | copied from | restored to |
// |-----------|-----------------------------------|-------------|-------------|-------------|
// | ok        | on the recorded disk, also if full | yes         | yes         | yes         |
// | read-only | it was writable when recorded     | readers     | yes         | no          |
// | failed    | I/O errors                        | no          | no          | no          |
// | missing   | the recorded disk is not mounted  | no          | no          | no          |
// | replaced  | on another disk                   | no          | no          | yes         |

import type { Node, Place } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import { classifyMount } from "./mount-kinds.ts";
import { isFolder } from "./volume-mounts.ts";

/** The name of the data root among a node's places. */
export const DATA_ROOT = "";

/** The intended use of a place. */
export type Access = "read" | "write" | "restore";

const ALLOWED: Record<Place["condition"], Access[]> = {
  ok: ["read", "write", "restore"],
  "read-only": ["read"],
  failed: [],
  missing: [],
  replaced: ["restore"],
};

/** Applies the table above. An unknown condition, from a newer release, allows nothing. */
export function allows({ condition }: Place, access: Access): boolean {
  return ALLOWED[condition]?.includes(access) ?? false;
}

/** The access that a mount needs. */
export const accessOf = ({ readOnly }: Mount): Access => (readOnly ? "read" : "write");

/** The path or volume name of the mount's place. */
export function placeNameOf(mount: Mount): string | undefined {
  const { kind, storage, place } = classifyMount(mount);
  return kind !== "system" && (storage === "path" || storage === "volume") ? place : undefined;
}

/** The places that a node reports: those with a problem or on a separate disk. */
export function placesOn(node: Node | undefined): Place[] {
  return node?.description?.places?.places ?? [];
}

/** The place with this name, if the node reports it. */
export function placeOn(node: Node | undefined, name: string | undefined): Place | undefined {
  return placesOn(node).find((place) => place.name === name);
}

/** Describes a place's condition, with advice on fixing it. */
export function placeText({ name, condition, mountPoint }: Place, hostname: string): string {
  const place = isFolder(name) ? name : `volume ${name}`;
  const subject = `${name === DATA_ROOT ? "the data root" : place} on ${hostname}`;
  const accept =
    name === DATA_ROOT ? "" : `, or accept the change with creel volume adopt ${name} ${hostname}`;
  const repair = `check dmesg and repair the disk at ${mountPoint}`;
  switch (condition) {
    case "ok":
      return `${subject} is available`;
    case "read-only":
      return `${subject} has become read-only: ${repair}`;
    case "missing":
      return `the disk of ${subject} is not mounted: mount ${mountPoint}${accept}`;
    case "replaced":
      return `${subject} is no longer on the disk that was mounted at ${mountPoint}: restore the previous mounts${accept}`;
    default:
      return `${subject} has I/O errors: ${repair}`;
  }
}
