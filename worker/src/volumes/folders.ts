// Host directories and files that tasks bind-mount. A restore fills a staging directory next to one, and then swaps them.

import * as fs from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { pathExists } from "@creel/shared/local-files";
import { removeTree, removeTreeSync } from "@creel/shared/remove-tree";
import { isFolder } from "@creel/shared/volume-mounts";
import { hasContent } from "../places/content.ts";
import { permanentError, type StepContext } from "./environment.ts";
import { DATA } from "./mirror.ts";
import { isMountPoint, isOwnEntry } from "./mount-points.ts";
import { dataVolume, hostDirectoryOf, move, type Place, requireUnused, requireVolume } from "./volume.ts";

/** Resolves a host path or a volume name. A volume must have been created at `createdAt` (0: any time). */
export async function resolveDataPlace(
  context: StepContext,
  name: string,
  createdAt: number,
): Promise<Place> {
  await context.places.require(name, "read");
  const directory = await hostDirectoryOf(context, name);
  if (directory === undefined) return await dataVolume(context, name, createdAt);
  if (!isFolder(name)) await requireVolume(context, name, createdAt);
  return { ...dataFolder(directory), name };
}

/** Returns the directory or regular file at this path; throws if there is none. */
export function dataFolder(path: string): Place {
  const stats = fs.statSync(path, { throwIfNoEntry: false });
  if (!stats) throw permanentError(`${path} is missing on ${hostname()}`);
  if (!stats.isDirectory() && !stats.isFile())
    throw permanentError(
      `${path} on ${hostname()} is not a directory or a regular file: exclude it with creel.backup.exclude`,
    );
  return { name: path, mountpoint: resolved(path) };
}

/** The operation's staging directory for a host path. It is on the same file system, so that it can be renamed. */
export function stagingDirOf({ operationId }: StepContext, name: string): string {
  return siblingPath(resolved(name), `creel-scratch-${operationId}`);
}

/** Whether the swap's plan file exists. From then on the swap is always completed, even after a crash. */
export function hasStartedSwap(context: StepContext, name: string): boolean {
  return pathExists(join(stagingDirOf(context, name), "plan"));
}

/** Swaps in the staged content, or the path `taken`. Returns where the previous content is retained; empty if there was none. */
export async function installFolder(
  context: StepContext,
  name: string,
  suffix: string,
  taken: string | undefined,
): Promise<string> {
  const [path, stage] = [resolved(name), stagingDirOf(context, name)];
  const [from, kept] = [taken ?? join(stage, DATA), siblingPath(path, suffix)];
  if (!hasStartedSwap(context, name)) {
    if (!pathExists(from)) throw permanentError(`${from} was removed from ${hostname()}`);
    await requireUnused(context, { name, mountpoint: path });
    context.signal.throwIfAborted();
    fs.mkdirSync(stage, { recursive: true, mode: 0o700 });
    fs.writeFileSync(join(stage, "plan"), `${from}\0${kept}`, { flush: true });
  }
  exchange(path, stage);
  return pathExists(kept) ? kept : "";
}

/** Completes an interrupted swap, and removes the staging directory. */
export async function cleanUpStaging(context: StepContext, name: string): Promise<void> {
  const stage = stagingDirOf(context, name);
  if (hasStartedSwap(context, name)) exchange(resolved(name), stage);
  await removeTree(stage);
}

/** Performs the remaining renames of the plan file. Idempotent. */
function exchange(path: string, stage: string): void {
  const [from = "", kept = ""] = fs.readFileSync(join(stage, "plan"), "utf8").split("\0");
  if (!pathExists(from)) return;
  if (!isMountPoint(path)) {
    const stats = fs.statSync(path, { throwIfNoEntry: false });
    if (hasContent(path)) move(path, kept);
    else if (stats) fs.rmdirSync(path);
    move(from, path);
    return;
  }
  // a mount point cannot be renamed, so its entries are
  const emptied = join(stage, "emptied");
  if (!pathExists(emptied)) moveEntries(path, kept);
  fs.writeFileSync(emptied, "", { flush: true });
  moveEntries(from, path);
  removeTreeSync(from);
}

function moveEntries(from: string, to: string): void {
  const { mode, uid, gid } = fs.statSync(from);
  fs.mkdirSync(to, { recursive: true });
  fs.chownSync(to, uid, gid);
  fs.chmodSync(to, mode);
  const inside = (folder: string, name: Buffer) => Buffer.concat([Buffer.from(`${folder}/`), name]);
  for (const name of fs.readdirSync(from, "buffer"))
    if (!isOwnEntry(name.toString())) fs.renameSync(inside(from, name), inside(to, name));
}

function siblingPath(path: string, suffix: string): string {
  return isMountPoint(path) && fs.statSync(path).isDirectory()
    ? join(path, `.creel-${suffix}`)
    : `${path}.${suffix}`;
}

/** Resolves symlinks, if the path exists. */
export function resolved(path: string): string {
  // whatever uses an unreadable path reports the error
  return fs.existsSync(path) ? fs.realpathSync(path) : path;
}
