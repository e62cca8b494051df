import { existsSync, realpathSync, statfsSync, statSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import type { StepContext, VolumeEnvironment } from "./environment.ts";
import { isInstalled, lastLines, runProgram } from "./programs.ts";

const BTRFS = 0x9123683e;
/** The inode number of the root of every subvolume. */
const ROOT_INODE = 256;

type Environment = Pick<VolumeEnvironment, "dir" | "clock">;

/**
 * Takes a snapshot of the btrfs subvolume that holds a folder, and returns the folder's path in it; undefined if that cannot be
 * done. {@link removeSnapshot} removes it.
 */
export async function takeSnapshot(context: StepContext, folder: string): Promise<string | undefined> {
  const path = realpathSync(folder);
  if (statfsSync(path).type >>> 0 !== BTRFS || !isInstalled("btrfs")) return undefined;
  const { dev } = statSync(path);
  let root = path;
  while (statSync(root).ino !== ROOT_INODE) {
    if (root === "/" || statSync(dirname(root)).dev !== dev) return undefined;
    root = dirname(root);
  }
  await removeSnapshot(context);
  const snapshot = snapshotPath(context);
  const { code, errors } = await runProgram(context, [
    "btrfs",
    "subvolume",
    "snapshot",
    "-r",
    root,
    snapshot,
  ]);
  if (code !== 0) context.logger.warn({ error: lastLines(errors) }, "could not take a snapshot for a backup");
  // A snapshot lacks the subvolumes below its root, and a volume that is one would lose its name.
  const nested = ["find", path, "-inum", String(ROOT_INODE), "-print", "-quit"];
  if (code !== 0 || (await runProgram(context, nested)).output?.length) return undefined;
  return join(snapshot, relative(root, path));
}

/** Removes the snapshot, if there is one. */
export async function removeSnapshot(environment: Environment): Promise<void> {
  const path = snapshotPath(environment);
  const context = { clock: environment.clock, signal: new AbortController().signal };
  if (existsSync(path)) await runProgram(context, ["btrfs", "subvolume", "delete", path]);
}

/** Always the same, since restic finds the previous backup by its path. */
function snapshotPath({ dir }: Environment): string {
  return join(dir, "snapshot");
}
