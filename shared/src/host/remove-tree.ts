// The only recursive removal in Creel's TypeScript. Node's own goes on into a folder that is mounted below, and deletes its files.
import { realpathSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { CreelError } from "../errors/error.ts";
import { readMounts } from "./mounts.ts";

const OPTIONS = { recursive: true, force: true, maxRetries: 5 };

/** Removes a file, or a folder with its content, if it exists. Removes nothing if something is mounted at it or below. */
export async function removeTree(path: string): Promise<void> {
  refuseMounts(path);
  await rm(path, OPTIONS);
}

/** Like {@link removeTree}. */
export function removeTreeSync(path: string): void {
  refuseMounts(path);
  rmSync(path, OPTIONS);
}

/**
 * Throws if something is mounted at the path or below. It comes before every program that deletes there, such as rsync: their own checks
 * go by device numbers, and a bind mount has that of its source.
 */
export function refuseMounts(path: string): void {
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

/** All that this process sees. */
export function mountPoints(): string[] {
  return readMounts().map(({ mountPoint }) => mountPoint);
}
