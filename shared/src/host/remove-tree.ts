// The only recursive removal in Creel's TypeScript. Node's `rm` alone would descend into mounts and delete their files.
import { realpathSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { CreelError } from "../errors/error.ts";
import { readMounts } from "./mounts.ts";

const OPTIONS = { recursive: true, force: true, maxRetries: 5 };

/** Removes a file or directory tree if it exists. Throws without removing anything if there is a mount at or below the path. */
export async function removeTree(path: string): Promise<void> {
  assertNoMounts(path);
  await rm(path, OPTIONS);
}

/** The blocking version of {@link removeTree}. */
export function removeTreeSync(path: string): void {
  assertNoMounts(path);
  rmSync(path, OPTIONS);
}

/**
 * Throws if there is a mount at or below the path. Call it before running any program that deletes there, such as rsync. Such
 * programs detect mounts by device number, which a bind mount shares with its source.
 */
export function assertNoMounts(path: string): void {
  if (process.platform !== "linux") return;
  let real: string;
  try {
    real = join(realpathSync(dirname(resolve(path))), basename(resolve(path)));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
    throw error;
  }
  const mount = mountPoints().find((each) => each === real || each.startsWith(`${real}/`));
  if (mount !== undefined) throw new CreelError("mount_in_the_way", { path, mount });
}

/** All mount points that this process sees. */
export function mountPoints(): string[] {
  return readMounts().map(({ mountPoint }) => mountPoint);
}
