// Folders that are mount points, or have some in them.

import { statSync } from "node:fs";
import { dirname } from "node:path";
import { isWithin } from "@creel/shared/data-files";
import { mountPoints } from "@creel/shared/remove-tree";

/** The names of what a restore keeps in a mount point, as patterns of the shell. They are no part of its data. */
export const OWN_ENTRIES = [".creel-replaced-[0-9]*", ".creel-creel-scratch-[0-9]*"];

/** Whether a name is one of {@link OWN_ENTRIES}. */
export function isOwnEntry(name: string): boolean {
  return /^\.creel-(replaced|creel-scratch)-\d/.test(name);
}

/** Whether the path cannot be renamed: something is mounted on it, also a folder of the same file system, or it is a subvolume. */
export function isMountPoint(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats) return false;
  return (stats.isDirectory() && stats.dev !== statSync(dirname(path)).dev) || mountPoints().includes(path);
}

/** The mount points below a folder, whose path has no links. */
export function mountPointsIn(folder: string): string[] {
  return mountPoints().filter((path) => path !== folder && isWithin(folder, path));
}

/** A mount point that is this folder or file, or in it. Its path has no links. */
export function mountPointWithin(path: string): string | undefined {
  return mountPoints().find((each) => isWithin(path, each));
}
