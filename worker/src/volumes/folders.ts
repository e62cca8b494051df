// Folders and files of the node that tasks mount. A restore fills a folder beside one, and then exchanges them.

import * as fs from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { removeTree, removeTreeSync } from "@creel/shared/remove-tree";
import { isFolder } from "@creel/shared/volume-mounts";
import { hasContent } from "../places/content.ts";
import { failure, type StepContext } from "./environment.ts";
import { DATA } from "./mirror.ts";
import { isMountPoint, isOwnEntry } from "./mount-points.ts";
import { dataVolume, move, type Place, requireUnused } from "./volume.ts";

/** The folder, or the volume that was created at this time (0: at any). */
export async function placeNamed(context: StepContext, name: string, createdAt: number): Promise<Place> {
  await context.places.require(name, "read");
  return isFolder(name) ? dataFolder(name) : await dataVolume(context, name, createdAt);
}

/** The folder or file at this path, which has to be there. */
export function dataFolder(path: string): Place {
  const stats = fs.statSync(path, { throwIfNoEntry: false });
  if (!stats) throw failure(`${path} is missing on ${hostname()}`);
  if (!stats.isDirectory() && !stats.isFile())
    throw failure(
      `${path} on ${hostname()} is not a directory or a regular file: exclude it with creel.backup.exclude`,
    );
  return { name: path, mountpoint: resolved(path) };
}

/** Where the operation puts a folder's new content: on its file system, so that it can be renamed. */
export function stageOf({ operationId }: StepContext, name: string): string {
  return beside(resolved(name), `creel-scratch-${operationId}`);
}

/** Whether the operation has written its plan for this folder, which it then follows to the end. */
export function hasBegunExchange(context: StepContext, name: string): boolean {
  return fs.existsSync(join(stageOf(context, name), "plan"));
}

/** Gives a folder the staged content, or that of `taken`. Returns where its former content is, if it had any. */
export async function installFolder(
  context: StepContext,
  name: string,
  suffix: string,
  taken: string | undefined,
): Promise<string> {
  const [path, stage] = [resolved(name), stageOf(context, name)];
  const [from, kept] = [taken ?? join(stage, DATA), beside(path, suffix)];
  if (!hasBegunExchange(context, name)) {
    if (!fs.existsSync(from)) throw failure(`${from} was removed from ${hostname()}`);
    await requireUnused(context, { name, mountpoint: path });
    context.signal.throwIfAborted();
    fs.mkdirSync(stage, { recursive: true, mode: 0o700 });
    fs.writeFileSync(join(stage, "plan"), `${from}\0${kept}`, { flush: true });
  }
  exchange(path, stage);
  return fs.existsSync(kept) ? kept : "";
}

/** Completes an exchange that has begun, and removes the stage. */
export async function tidyFolder(context: StepContext, name: string): Promise<void> {
  const stage = stageOf(context, name);
  if (hasBegunExchange(context, name)) exchange(resolved(name), stage);
  await removeTree(stage);
}

/** Does what is left of the stage's plan. */
function exchange(path: string, stage: string): void {
  const [from = "", kept = ""] = fs.readFileSync(join(stage, "plan"), "utf8").split("\0");
  if (!fs.existsSync(from)) return;
  if (!isMountPoint(path)) {
    const stats = fs.statSync(path, { throwIfNoEntry: false });
    if (hasContent(path)) move(path, kept);
    else if (stats) fs.rmdirSync(path);
    move(from, path);
    return;
  }
  // a mount point cannot be renamed, so its entries are
  const emptied = join(stage, "emptied");
  if (!fs.existsSync(emptied)) moveEntries(path, kept);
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

function beside(path: string, suffix: string): string {
  return isMountPoint(path) && fs.statSync(path).isDirectory()
    ? join(path, `.creel-${suffix}`)
    : `${path}.${suffix}`;
}

/** The path without links, if it exists. */
export function resolved(path: string): string {
  return fs.existsSync(path) ? fs.realpathSync(path) : path;
}
