// Scans the directories that Docker's containers mount.
import { createHash } from "node:crypto";
import { open, opendir, readFile, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { DATA_START_BYTES, isDatabaseFolder, isDataFile } from "@creel/shared/data-files";

const MAX_PER_FOLDER = 200;
const MAX_FOLDERS = 300;
const MAX_SMALL_BYTES = 4 << 20;
/** PostgreSQL 18 has its files in `18/docker`. */
const DATABASE_DEPTH = 4;

/** SHA-256, in hex. */
export const sha256 = (data: string | Buffer): string => createHash("sha256").update(data).digest("hex");

/** Yields the regular files under a path, breadth-first. Truncates large trees, and follows no symlinks. */
export async function* filesBelow(root: string, maxDepth: number): AsyncGenerator<string> {
  // skip paths that have vanished or are unreadable
  if ((await stat(root).catch(() => undefined))?.isFile()) return yield root;
  const folders = [{ path: root, depth: 1 }];
  for (const { path, depth } of folders) {
    let count = 0;
    // skip directories that have vanished or are unreadable
    for await (const entry of await opendir(path).catch(() => [])) {
      if (entry.isFile()) yield join(path, entry.name);
      else if (entry.isDirectory() && depth < maxDepth && folders.length < MAX_FOLDERS)
        folders.push({ path: join(path, entry.name), depth: depth + 1 });
      if (++count === (depth === 1 ? 20 : 1) * MAX_PER_FOLDER) break;
    }
  }
}

/** The first folder or file of a database at or below the path. */
export async function findDatabase(root: string): Promise<string | undefined> {
  for await (const path of filesBelow(root, DATABASE_DEPTH)) {
    if (isDatabaseFolder([basename(path)])) return dirname(path);
    if (/\.(aof|mdb|duckdb)$/.test(path)) return path;
    if (/\.(db3?|sqlite\d?|rdb)$/.test(path) && isDataFile("", await readFileHeader(path))) return path;
  }
  return undefined;
}

async function readFileHeader(path: string): Promise<Buffer | undefined> {
  // it may have vanished
  await using file = await open(path).catch(() => undefined);
  return (await file?.read(Buffer.alloc(DATA_START_BYTES)))?.buffer;
}

/** Undefined for anything but a regular file of a few megabytes. */
export async function readSmallFile(path: string): Promise<Buffer | undefined> {
  try {
    const stats = await stat(path);
    return stats.isFile() && stats.size <= MAX_SMALL_BYTES ? await readFile(path) : undefined;
  } catch {
    // it has vanished
    return undefined;
  }
}
