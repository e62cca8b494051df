// Reads all files of a context, for their checksums and the context's digest.
import type { Hash } from "node:crypto";
import { closeSync, constants, openSync, readSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { crc32 } from "node:zlib";
import { fsPath, nameBytes } from "../../archive/file-names.ts";
import type { EntrySink } from "../../archive/tar.ts";
import type { Header } from "../../archive/tar-header.ts";
import { ArchiveWriter, hashedHeader, MAX_SMALL_FILE, modeOf } from "../container/cp/pack.ts";
import { type ContextFile, type DirectoryContext, writeContext } from "./directory.ts";

const FILES_PER_YIELD = 200;
const SLASH = 0x2f;
const MAX_ASCII = 0x7f;

/** A file of a context. */
export interface IndexedFile extends Pick<Header, "name" | "type" | "mode" | "size" | "linkname"> {
  /** The modification time, in Unix seconds. */
  seconds: number;
  /** The CRC-32 of its content. */
  checksum: number;
}

/** Returns the files in FileSync order. Updates `hash` exactly as archiving the same files would. */
export async function indexFiles(
  context: DirectoryContext,
  files: ContextFile[],
  hash: Hash,
  signal?: AbortSignal,
): Promise<IndexedFile[]> {
  const indexed: IndexedFile[] = [];
  const add: EntrySink = async ({ name, type, mode, size, linkname, mtime }, content) => {
    let checksum = 0;
    if (Buffer.isBuffer(content)) checksum = crc32(content);
    else for await (const chunk of content) checksum = crc32(chunk, checksum);
    indexed.push({
      name: name.replace(/\/$/, ""),
      type,
      mode,
      size: Buffer.isBuffer(content) ? content.length : size,
      linkname,
      seconds: Math.floor(mtime.getTime() / 1000),
      checksum,
    });
  };
  const writer = new ArchiveWriter(add, { owners: false, hash });
  const buffer = Buffer.allocUnsafe(MAX_SMALL_FILE);
  for (const { name, stat } of files) {
    // Yield to the event loop, so that pending requests make progress.
    if (indexed.length % FILES_PER_YIELD === 0) await setImmediate();
    signal?.throwIfAborted();
    const path = `${context.root}/${name}`;
    if (!stat.isFile() || stat.nlink > 1 || stat.size > MAX_SMALL_FILE) {
      await writer.addEntry(path, name, stat);
      continue;
    }
    // Most files are small. The writer's promises and buffers would double their cost.
    const content = readInto(buffer, path, stat.size);
    const file: IndexedFile = {
      name,
      type: "file",
      mode: modeOf(stat),
      size: content.length,
      linkname: undefined,
      seconds: Math.floor(stat.mtimeMs / 1000),
      checksum: crc32(content),
    };
    hash.update(hashedHeader(file)).update(content);
    indexed.push(file);
  }
  await writeContext(writer, context, []);
  return indexed.sort((a, b) => comparePaths(a.name, b.name));
}

/** Reads up to `size` bytes of a file. */
function readInto(buffer: Buffer, path: string, size: number): Buffer {
  const fd = openSync(fsPath(path), constants.O_RDONLY);
  try {
    let length = 0;
    while (length < size) {
      const read = readSync(fd, buffer, length, size - length, null);
      if (read === 0) break;
      length += read;
    }
    return buffer.subarray(0, length);
  } finally {
    closeSync(fd);
  }
}

/** Sorts each directory by bytes, with a subdirectory's content right after it. */
function comparePaths(a: string, b: string): number {
  for (let i = 0; i < a.length && i < b.length; i++) {
    const left = a.charCodeAt(i);
    const right = b.charCodeAt(i);
    if (left > MAX_ASCII || right > MAX_ASCII)
      return nameBytes(a.replaceAll("/", "\0")).compare(nameBytes(b.replaceAll("/", "\0")));
    if (left !== right) return (left === SLASH ? 0 : left) - (right === SLASH ? 0 : right);
  }
  return a.length - b.length;
}
