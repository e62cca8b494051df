// Helpers for directories that are, or contain, mount points.

import { statSync } from "node:fs";
import { dirname } from "node:path";
import { isWithin } from "@creel/shared/data-files";
import { mountPoints } from "@creel/shared/remove-tree";

/** Globs for the staging and replaced-content directories that a restore creates inside a mount point. They are not user data. */
export const OWN_ENTRIES = [".creel-replaced-[0-9]*", ".creel-creel-scratch-[0-9]*"];

/** Whether a name is one of {@link OWN_ENTRIES}. */
export function isOwnEntry(name: string): boolean {
  return /^\.creel-(replaced|creel-scratch)-\d/.test(name);
}

/** Whether the path is a mount point (including a bind mount) or a subvolume, and so cannot be renamed. */
export function isMountPoint(path: string): boolean {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (!stats) return false;
  return (stats.isDirectory() && stats.dev !== statSync(dirname(path)).dev) || mountPoints().includes(path);
}

/** The mount points strictly below a directory, whose path must have no symlinks. */
export function mountPointsIn(folder: string): string[] {
  return mountPoints().filter((path) => path !== folder && isWithin(folder, path));
}

/** Finds a mount point at or below the path, which must have no symlinks. */
export function mountPointWithin(path: string): string | undefined {
  return mountPoints().find((each) => isWithin(path, each));
}
