// rsync rewrites a changed file whole. A large one is cloned where the file system has reflinks, and patched elsewhere.
import { statfsSync, statSync } from "node:fs";
import { lstat, mkdir, mkdtemp, realpath, rename } from "node:fs/promises";
import { dirname, join } from "node:path";
import { removeTree } from "@creel/shared/remove-tree";
import type { StepContext } from "./environment.ts";
import { isOwnEntry } from "./mount-points.ts";
import { LARGE_BYTES, patchFile } from "./patch.ts";
import { runProgram, splitAtNul } from "./programs.ts";

/** File system magic numbers of btrfs and XFS. */
const REFLINK_FILE_SYSTEMS = [0x9123683e, 0x58465342];
/** Each file costs a process or a connection. rsync copies the smaller ones beyond this count. */
const MAX_FILES = 256;

type Context = Pick<StepContext, "tempDir" | "clock" | "signal">;

/** A regular file without hard links. The path is relative, and holds raw bytes as Latin-1. */
export interface SizedFile {
  path: string;
  bytes: number;
}

/** Converts a Latin-1 byte string to the UTF-8 path that Node and program arguments need. */
export function decodeRawPath(path: string): string {
  return Buffer.from(path, "latin1").toString();
}

/** Selects the files to clone or patch, largest first. Skips paths with invalid UTF-8 or rsync pattern characters. */
export function selectLargeFiles(files: SizedFile[]): string[] {
  return files
    .filter(({ path, bytes }) => bytes >= LARGE_BYTES && !/[*?[\\\n\r\ufffd]/.test(decodeRawPath(path)))
    .sort((a, b) => b.bytes - a.bytes)
    .slice(0, MAX_FILES)
    .map(({ path }) => path);
}

/** The large files in a folder, or the file itself with the path "". It may miss some, which rsync copies then. */
export async function findLarge(context: Context, root: string): Promise<SizedFile[]> {
  const tests = ["-type", "f", "-links", "1", "-size", `+${LARGE_BYTES - 1}c`];
  const { output } = await runProgram(context, ["find", root, ...tests, "-printf", "%s %P\\0"]);
  return (output ? splitAtNul(output) : [])
    .map((line) => ({ path: line.slice(line.indexOf(" ") + 1), bytes: Number.parseInt(line, 10) }))
    .filter(({ path }) => !isOwnEntry(path));
}

/** Starts a new copy with clones of the large files, which take no space. Returns their names. */
export async function cloneLarge(context: Context, from: string, to: string): Promise<string[]> {
  if (!mayClone(from) || !mayClone(context.tempDir)) return [];
  const cloned: string[] = [];
  for (const name of selectLargeFiles(await findLarge(context, from)).map(decodeRawPath)) {
    await mkdir(dirname(join(to, name)), { recursive: true });
    if (await clone(context, join(from, name), join(to, name))) cloned.push(name);
  }
  return cloned;
}

/** Brings the content and time of a file's copy up to date, but maybe not its owner and mode. Returns false if it is left to rsync. */
export async function copyLarge(
  context: Context,
  { from, to, name }: { from: string; to: string; name: string },
  lowPriority: boolean,
): Promise<boolean> {
  const [source, target] = [join(from, name), name === "" ? to : join(await realpath(to), name)];
  if (name !== "" && !(await isRealFolder(dirname(target)))) return false;
  if ((await clone(context, source, target)) || (await patchFile(context, from, to, name))) return true;
  await removeTree(target);
  return (await runProgram(context, ["cp", "-aT", source, target], { lowPriority })).code === 0;
}

/** Guards against a task's symlink that leads out of the copy. */
async function isRealFolder(path: string): Promise<boolean> {
  // rsync creates a missing one
  return (await realpath(path).catch(() => "")) === path && statSync(path).isDirectory();
}

function mayClone(path: string): boolean {
  return REFLINK_FILE_SYSTEMS.includes(statfsSync(path).type >>> 0);
}

/** Fails between two file systems, and on an XFS without reflinks. */
async function clone(context: Context, source: string, target: string): Promise<boolean> {
  if (!mayClone(context.tempDir)) return false;
  const stage = await mkdtemp(join(context.tempDir, "clone-"));
  const { code } = await runProgram(context, ["cp", "-aT", "--reflink=always", source, join(stage, "new")]);
  if (code !== 0) return false;
  // The previous copy, if any, is freed with the temporary folder, which is after the pause.
  if (await lstat(target).catch(() => undefined)) await rename(target, join(stage, "old"));
  await rename(join(stage, "new"), target);
  return true;
}
