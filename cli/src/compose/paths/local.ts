// Inspects and reads the client's local files for bind mounts.

import { isUtf8 } from "node:buffer";
import {
  closeSync,
  lstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  type Stats,
  statSync,
} from "node:fs";
import { dirname, isAbsolute, join, relative, resolve, sep } from "node:path";
import { DATA_START_BYTES, isDatabaseFolder, isDataFile, isPlaceholder } from "@creel/shared/data-files";
import { invalid } from "@creel/shared/errors";
import type { TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { MAX_SENT_BYTES, MAX_SENT_FILES } from "@creel/shared/stack";

/** The type of a local path. An `empty folder` may contain placeholders such as `.gitkeep`. */
export type LocalKind = "nothing" | "file" | "empty file" | "folder" | "empty folder" | "other";

/** The remaining upload quota of a stack. */
export interface UploadBudget {
  bytes: number;
  files: number;
}

export const newBudget = (): UploadBudget => ({ bytes: MAX_SENT_BYTES, files: MAX_SENT_FILES });

/** The type of a local path, following symlinks. */
export function localKind(path: string): LocalKind {
  let stats: Stats;
  try {
    stats = statSync(path);
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return "nothing";
    throw error;
  }
  if (stats.isFile()) return stats.size === 0 ? "empty file" : "file";
  if (!stats.isDirectory()) return "other";
  return readdirSync(path).every(isPlaceholder) ? "empty folder" : "folder";
}

/** `path` relative to `folder`, with forward slashes: empty if they are equal, undefined if it is outside. */
export function pathWithin(folder: string, path: string): string | undefined {
  const found = relative(folder, path);
  return found === ".." || found.startsWith(`..${sep}`) || isAbsolute(found)
    ? undefined
    : found.split(sep).join("/");
}

/** Whether a file is a data file, such as a database, judging by its name and first bytes. */
export function isLocalData(path: string): boolean {
  if (isDataFile(path, undefined)) return true;
  const start = Buffer.alloc(DATA_START_BYTES);
  const file = openSync(path, "r");
  try {
    readSync(file, start);
  } finally {
    closeSync(file);
  }
  return isDataFile(path, start);
}

/** The callback of {@link walk}. Returning false skips a directory's contents. */
type Visit = (name: string, path: string, stats: Stats) => boolean;

/** Walks a tree in sorted order, parents first, skipping `.git`. */
function walk(root: string, visit: Visit, path = root, stats = statSync(root)): void {
  if (!visit(pathWithin(root, path) ?? "", path, stats) || !stats.isDirectory()) return;
  const names = readdirSync(path, "buffer");
  const unreadable = names.find((name) => !isUtf8(name));
  if (unreadable) throw invalid(`the name of ${unreadable} is not UTF-8: rename it in ${path}`);
  for (const child of names.map(String).sort())
    if (child !== ".git") walk(root, visit, join(path, child), lstatSync(join(path, child)));
}

/** Finds data files and database directories in a tree. `hasMore` is true if it also has other files, placeholders aside. */
export function findData(
  root: string,
  isSkipped: (name: string) => boolean,
): { data: string[]; hasMore: boolean } {
  const found = { data: [] as string[], hasMore: false };
  let count = 0;
  walk(root, (name, path, stats) => {
    // Stop early in trees that are too large to upload anyway.
    if (isSkipped(name) || ++count > 2 * MAX_SENT_FILES) return false;
    const isData = stats.isDirectory()
      ? isDatabaseFolder(readdirSync(path))
      : stats.isFile() && isLocalData(path);
    if (isData) found.data.push(name);
    else found.hasMore ||= !stats.isDirectory() && !isPlaceholder(name);
    return !isData;
  });
  return found;
}

/**
 * Reads a file or folder, without `.git` and the paths that are skipped. The result depends only on names, contents and the modes
 * that matter, so it is the same for every copy of the project.
 */
export function readTree(
  root: string,
  isSkipped: (name: string) => boolean,
  budget: UploadBudget,
): TreeEntry[] {
  const entries: TreeEntry[] = [];
  const remaining = { ...budget };
  walk(root, (name, path, stats) => {
    if (isSkipped(name)) return false;
    remaining.bytes -= stats.isFile() ? stats.size : 0;
    if (remaining.bytes < 0 || --remaining.files < 0)
      throw invalid(
        `too large to upload: the limit for a stack is ${MAX_SENT_BYTES >> 20} MiB and ${MAX_SENT_FILES} files`,
      );
    const add = (type: string, mode: number, data: Buffer) =>
      entries.push({ path: name, type, mode, data, tracked: false });
    if (stats.isSymbolicLink()) add("link", 0o777, Buffer.from(linkWithin(root, path)));
    else if (stats.isDirectory()) add("folder", isWorldWritable(stats) ? 0o777 : 0o755, Buffer.alloc(0));
    else if (stats.isFile()) {
      const data = readFileSync(path);
      add("file", modeOf(path, stats, data), data);
    }
    return true;
  });
  Object.assign(budget, remaining);
  return entries;
}

const HAS_MODES = process.platform !== "win32";
const isWorldWritable = ({ mode }: Stats) => HAS_MODES && (mode & 0o002) !== 0;

/**
 * Files become world-readable, since many programs drop privileges. Private keys do not, because programs reject readable keys.
 */
function modeOf(path: string, stats: Stats, data: Buffer): number {
  const isPrivate = HAS_MODES && (stats.mode & 0o077) === 0;
  if (isPrivate && (data.length === 0 || data.includes("PRIVATE KEY") || /(acme\.json|pgpass)$/.test(path)))
    return 0o600;
  const isExecutable = HAS_MODES ? (stats.mode & 0o100) !== 0 : data.subarray(0, 2).toString() === "#!";
  return (isExecutable ? 0o755 : 0o644) | (isWorldWritable(stats) ? 0o022 : 0);
}

/** The relative target of a symlink. Throws if it points outside `root`. */
function linkWithin(root: string, path: string): string {
  const target = readlinkSync(path);
  const end = resolve(dirname(path), target);
  if (pathWithin(root, end) === undefined)
    throw invalid(`the symlink ${pathWithin(root, path)} points outside it, to ${target}`);
  return relative(dirname(path), end).split(sep).join("/") || ".";
}
