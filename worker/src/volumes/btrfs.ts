// btrfs snapshots, which take constant time regardless of the number of files.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, realpathSync, statfsSync, statSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import type { StepContext, VolumeEnvironment } from "./environment.ts";
import { DATA } from "./mirror.ts";
import { isMountPoint, mountPointsIn } from "./mount-points.ts";
import { isInstalled, isScanComplete, lastLines, runProgram } from "./programs.ts";

const BTRFS = 0x9123683e;
/** The inode number of the root of every subvolume. */
const ROOT_INODE = 256;

type Environment = Pick<VolumeEnvironment, "dir" | "clock">;

/** The subvolumes to snapshot, and the path of each source inside the snapshots. */
export interface SnapshotPlan {
  subvolumes: string[];
  paths: string[];
}

export function isBtrfs(path: string): boolean {
  return statfsSync(path).type >>> 0 === BTRFS;
}

/** Returns undefined unless snapshots would capture these directories or files completely. */
export async function planSnapshots(
  context: StepContext,
  folders: string[],
): Promise<SnapshotPlan | undefined> {
  const sources = folders.map((folder) => realpathSync(folder));
  if (![context.dir, ...sources].every(isBtrfs) || !isInstalled("btrfs")) return undefined;
  const [subvolumes, paths] = [new Set<string>(), [] as string[]];
  for (const source of sources) {
    const root = subvolumeOf(source);
    if (root === undefined || mountPointsIn(source).length > 0) return undefined;
    subvolumes.add(root);
    paths.push(join(snapshotOf(context, root), relative(root, source)));
  }
  // a snapshot lacks the subvolumes below its root
  const nested = `-mindepth 1 -type d -inum ${ROOT_INODE} -print -quit`.split(" ");
  const scan = await runProgram(context, ["find", ...sources, ...nested], { lowPriority: true });
  return isScanComplete(scan) && scan.output?.length === 0
    ? { subvolumes: [...subvolumes], paths }
    : undefined;
}

/** Returns false if a snapshot fails, as it does outside the data root's file system. Clean up with {@link removeSnapshots}. */
export async function takeSnapshots(context: StepContext, { subvolumes }: SnapshotPlan): Promise<boolean> {
  for (const root of subvolumes) {
    const snapshot = snapshotOf(context, root);
    mkdirSync(dirname(snapshot), { recursive: true, mode: 0o700 });
    const { code, errors } = await runProgram(context, [
      ..."btrfs subvolume snapshot -r".split(" "),
      root,
      snapshot,
    ]);
    if (code === 0) continue;
    context.logger.warn({ error: lastLines(errors) }, "could not take a snapshot of a volume");
    return false;
  }
  return true;
}

/** Removes the snapshots, if there are any. */
export async function removeSnapshots({ dir, clock }: Environment): Promise<void> {
  const all = join(dir, "snapshots");
  const paths = (pathExists(all) ? readdirSync(all) : []).map((name) => join(all, name, DATA));
  const context = { clock, signal: new AbortController().signal };
  for (const path of paths.filter(pathExists))
    await runProgram(context, ["btrfs", "subvolume", "delete", path]);
  await removeTree(all);
}

/** Finds the root of the path's subvolume. Undefined if the path is under a bind mount of only a part of it. */
function subvolumeOf(path: string): string | undefined {
  if (statSync(path).ino === ROOT_INODE) return path;
  return path === "/" || isMountPoint(path) ? undefined : subvolumeOf(dirname(path));
}

/** The snapshot's path is deterministic, since restic finds the previous backup by path. */
function snapshotOf({ dir }: Environment, subvolume: string): string {
  return join(dir, "snapshots", createHash("sha256").update(subvolume).digest("hex").slice(0, 24), DATA);
}
