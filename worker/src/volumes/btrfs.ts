import { existsSync, realpathSync, statfsSync, statSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { isWithin } from "@creel/shared/data-files";
import type { StepContext, VolumeEnvironment } from "./environment.ts";
import { isInstalled, lastLines, runProgram } from "./programs.ts";

const BTRFS = 0x9123683e;
/** The inode number of the root of every subvolume. */
const ROOT_INODE = 256;

type Environment = Pick<VolumeEnvironment, "dir" | "clock">;

/**
 * Takes a snapshot of the btrfs subvolume that holds the folders, and returns their paths in it; undefined if that cannot be
 * done. {@link removeSnapshot} removes it.
 */
export async function takeSnapshot(context: StepContext, folders: string[]): Promise<string[] | undefined> {
  const paths = folders.map((folder) => realpathSync(folder));
  const [path = ""] = paths;
  if (statfsSync(path).type >>> 0 !== BTRFS || !isInstalled("btrfs")) return undefined;
  const { dev } = statSync(path);
  let root = path;
  while (statSync(root).ino !== ROOT_INODE) {
    if (root === "/" || statSync(dirname(root)).dev !== dev) return undefined;
    root = dirname(root);
  }
  if (!paths.every((each) => isWithin(root, each) && statSync(each).dev === dev)) return undefined;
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
  const nested = ["find", ...paths, "-inum", String(ROOT_INODE), "-print", "-quit"];
  if (code !== 0 || (await runProgram(context, nested)).output?.length) return undefined;
  return paths.map((each) => join(snapshot, relative(root, each)));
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
