// The changes of a source's large files wait in a redo log until their generation is recorded. Applying it again does no harm, so a
// crash needs no other recovery. Its folder has:
//
//   files.json    the name and new size of each file
//   0, 1, …       the records of each file: a position (6 bytes), a length (4 bytes) and the data
//   attributes/   a sparse stand-in for each file, from which it gets its owner, mode, time, ACL and extended attributes
import { type FileHandle, lstat, mkdir, open, readFile, rename, truncate, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Copy } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { pathExists } from "@creel/shared/local-files";
import { connectForTransfer } from "@creel/shared/tls";
import { fetchBlocks, KEY_BYTES } from "../blocks.ts";
import { isBtrfs } from "../btrfs.ts";
import { permanentError, type StepContext } from "../environment.ts";
import { DATA } from "../mirror.ts";
import { writeAt } from "../patch.ts";
import { flush, outputOf } from "../programs.ts";
import { rsync, rsyncLocally } from "../rsync.ts";

const HEADER_BYTES = 10;

/** A file with changes in the log. */
export interface LoggedFile {
  /** Path relative to `_data`; empty if `_data` itself is the file. */
  name: string;
  size: number;
  previousSize: number;
  /** The disk space that applying its records may take. */
  neededBytes: number;
}

/** The directory that contains a source's `_data`, and the directory of its redo log. */
export interface LogFolders {
  tree: string;
  log: string;
}

/**
 * Writes the differences from the offered files to the redo log, leaving the tree unchanged. Returns the files that were
 * logged.
 */
export async function writeLog(
  context: StepContext,
  request: Copy,
  { tree, log }: LogFolders,
  names: string[],
): Promise<LoggedFile[]> {
  const files: LoggedFile[] = [];
  await mkdir(log, { recursive: true });
  for (const name of names) {
    await using base = await open(join(tree, DATA, name));
    await using records = await open(join(log, String(files.length)), "w");
    const size = await fetchRecords(context, request, name, base, records);
    if (size === undefined) continue;
    const [previous, logged] = [await base.stat(), await records.stat()];
    // btrfs overwrites nothing in place
    const unallocated = isBtrfs(tree) ? size : Math.max(size, previous.size) - previous.blocks * 512;
    files.push({
      name,
      size,
      previousSize: previous.size,
      neededBytes: Math.max(0, Math.min(logged.size, unallocated)),
    });
  }
  if (files.length === 0) return files;
  await fetchAttributes(context, request, join(log, "attributes"), files);
  await writeFile(join(log, "files.json"), JSON.stringify(files));
  return files;
}

async function fetchRecords(
  { identity, random, signal }: StepContext,
  { fromAddr, fromNodeId, offered }: Copy,
  name: string,
  base: FileHandle,
  records: FileHandle,
): Promise<number | undefined> {
  const socket = await connectForTransfer(fromAddr, identity, fromNodeId);
  const close = (): void => void socket.destroy();
  signal.addEventListener("abort", close);
  try {
    signal.throwIfAborted();
    socket.write(offered.blockTicket ?? "");
    return await fetchBlocks(socket, { name, base, key: random.bytes(KEY_BYTES) }, (position, data) => {
      const header = Buffer.alloc(HEADER_BYTES);
      header.writeUIntBE(position, 0, 6);
      header.writeUInt32BE(data.length, 6);
      return records.appendFile(Buffer.concat([header, data]));
    });
  } catch (error) {
    throw signal.reason ?? error;
  } finally {
    signal.removeEventListener("abort", close);
    close();
  }
}

async function fetchAttributes(
  context: StepContext,
  request: Copy,
  to: string,
  files: LoggedFile[],
): Promise<void> {
  for (const { name, size } of files) {
    const standIn = join(to, DATA, name);
    await mkdir(dirname(standIn), { recursive: true, mode: 0o700 });
    await writeFile(standIn, "");
    await truncate(standIn, size);
  }
  const list = join(context.tempDir, "logged");
  await writeFile(list, files.map(({ name }) => `${join(DATA, name)}\0`).join(""));
  await rsync(context, request, ["--size-only", "--from0", `--files-from=${list}`], to);
}

/** Writes the logged changes, if any, into the tree's files and to the disk. */
export async function applyLog(
  context: StepContext,
  volume: string,
  { tree, log }: LogFolders,
): Promise<void> {
  if (!pathExists(join(log, "files.json"))) return;
  const files: LoggedFile[] = JSON.parse(await readFile(join(log, "files.json"), "utf8"));
  for (const [i, { name, size }] of files.entries()) {
    const path = join(tree, DATA, name);
    // a restore has hard-linked the file into a volume, which must not change
    if ((await lstat(path)).nlink > 1) await unshare(context, path, join(log, "unshared"));
    await using file = await open(path, "r+");
    await using records = await open(join(log, String(i)));
    await file.truncate(size);
    await applyRecords(context, records, file);
  }
  await rsyncLocally(context, { volume, last: true }, ["--size-only"], join(log, "attributes"), tree);
  await flush(context, tree);
}

async function unshare(context: StepContext, path: string, temporary: string): Promise<void> {
  await outputOf(context, ["cp", "-aT", "--reflink=auto", path, temporary]);
  await flush(context, temporary);
  await rename(temporary, path);
}

async function applyRecords({ signal }: StepContext, records: FileHandle, file: FileHandle): Promise<void> {
  const read = async (bytes: number): Promise<Buffer> => {
    const { buffer, bytesRead } = await records.read(Buffer.alloc(bytes));
    if (bytesRead < bytes) throw permanentError("the redo log of the standby copy is damaged");
    return buffer;
  };
  for (let left = (await records.stat()).size; left > 0; ) {
    signal.throwIfAborted();
    const header = await read(HEADER_BYTES);
    const data = await read(header.readUInt32BE(6));
    await writeAt(file, data, header.readUIntBE(0, 6));
    left -= HEADER_BYTES + data.length;
  }
}
