import { closeSync, fsyncSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { open, rename, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";

interface WriteOptions {
  /** The file's permissions, before the umask. */
  mode?: number;
}

/** The name is fixed, so that the next write cleans up after a crash. */
const temporaryOf = (path: string): string => `${path}.tmp`;

/**
 * Atomically replaces a file in an existing directory. After a power failure the file has either the old or the new content,
 * and the new content once this has returned. Writes to one path must not overlap.
 */
export async function writeDurably(
  path: string,
  data: string | Uint8Array,
  { mode }: WriteOptions = {},
): Promise<void> {
  const temporary = temporaryOf(path);
  await rm(temporary, { force: true });
  try {
    await writeFile(temporary, data, { mode, flag: "wx", flush: true });
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await using directory = await open(dirname(path), "r");
  await directory.sync();
}

/** The blocking version of {@link writeDurably}. */
export function writeDurablySync(path: string, data: string | Uint8Array, { mode }: WriteOptions = {}): void {
  const temporary = temporaryOf(path);
  rmSync(temporary, { force: true });
  try {
    writeFileSync(temporary, data, { mode, flag: "wx", flush: true });
    renameSync(temporary, path);
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  }
  syncDirectory(dirname(path));
}

/** Makes the creation, renaming and removal of a directory's entries survive a power cut. */
export function syncDirectory(path: string): void {
  const directory = openSync(path, "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}
