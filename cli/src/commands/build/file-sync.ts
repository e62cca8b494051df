// Sends only the changed files of a context, by BuildKit's FileSync (runtime-native/session/proto/filesync.proto).

import { createHash, type Hash } from "node:crypto";
import { createReadStream, readFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { crc32 } from "node:zlib";
import { IgnorePatterns, parseIgnoreFile } from "@creel/shared/text";
import { nameBytes } from "../container/cp/file-names.ts";
import { ArchiveWriter } from "../container/cp/pack.ts";
import type { EntrySink } from "../container/cp/tar.ts";
import type { Header } from "../container/cp/tar-header.ts";
import { type ContextFile, type DirectoryContext, writeContext } from "./directory.ts";
import { type Call, encode, type Fields } from "./grpc.ts";

/** A smaller archive is sent sooner than the round trips of a session are over. */
const MIN_BYTES = 2 << 20;
const TAR_HEADER_BYTES = 512;
const CHUNK_BYTES = 256 << 10;
const STATS_PER_WRITE = 500;
const FILES_PER_TURN = 200;
const IGNORE_FILE = ".dockerignore";
const NANOS = 1_000_000_000;

/** The field numbers of `Packet` and `Stat`, and the types of packets. */
const PACKET = { type: 1, stat: 2, id: 3, data: 4 };
const STAT = { path: 1, mode: 2, size: 5, modTime: 6, linkname: 7 };
const TYPE = { request: 1, data: 2, finished: 3, error: 4 };

type IndexedFile = Omit<Header, "uid" | "gid"> & { checksum: number };

/** Whether a context is large enough, and has no special files, nor links among the files that define the build. */
export function shouldSync({ needed }: DirectoryContext, files: ContextFile[]): boolean {
  const isOrdinary = ({ name, stat }: ContextFile): boolean =>
    needed.has(name)
      ? stat.isFile() && stat.nlink === 1
      : !(stat.isFIFO() || stat.isBlockDevice() || stat.isCharacterDevice());
  const bytes = files.reduce((sum, { stat }) => sum + TAR_HEADER_BYTES + (stat.isFile() ? stat.size : 0), 0);
  return bytes >= MIN_BYTES && files.every(isOrdinary);
}

/** Serves a directory to a daemon, which keeps it in its build cache. */
export class FileSync {
  readonly #context: DirectoryContext;
  readonly #files: IndexedFile[];
  /** The name of the daemon's copy. */
  readonly key: string;
  /** Of the contents sent so far. */
  bytes = 0;

  private constructor(context: DirectoryContext, files: IndexedFile[]) {
    this.#context = context;
    this.#files = files;
    this.key = createHash("sha256").update(context.root).digest("hex");
  }

  /** Reads all files. `hash` gets what it would get from an archive of them. */
  static async index(
    context: DirectoryContext,
    files: ContextFile[],
    hash: Hash,
    signal?: AbortSignal,
  ): Promise<FileSync> {
    const indexed: (IndexedFile & { order: Buffer })[] = [];
    const add: EntrySink = async (header, content) => {
      // requests go on meanwhile
      if (indexed.length % FILES_PER_TURN === 0) await setImmediate();
      signal?.throwIfAborted();
      let checksum = 0;
      if (Buffer.isBuffer(content)) checksum = crc32(content);
      else for await (const chunk of content) checksum = crc32(chunk, checksum);
      const name = header.name.replace(/\/$/, "");
      const size = Buffer.isBuffer(content) ? content.length : header.size;
      // the protocol sorts each directory by bytes
      const order = nameBytes(name.replaceAll("/", "\0"));
      const { type, mode, mtime, linkname } = header;
      indexed.push({ type, mode, mtime, linkname, name, size, order, checksum });
    };
    await writeContext(new ArchiveWriter(add, { owners: false, hash }), context, files);
    return new FileSync(
      context,
      indexed.sort((a, b) => a.order.compare(b.order)),
    );
  }

  /** `DiffCopy`: lists the files, and sends those that the daemon requests. */
  async serve({ headers, requests, send }: Call): Promise<void> {
    try {
      const files = this.#select(headers);
      for (let at = 0; at < files.length; at += STATS_PER_WRITE)
        await send(
          files.slice(at, at + STATS_PER_WRITE).map((file) => ({ [PACKET.stat]: encode(statOf(file)) })),
        );
      await send([{}]);
      for await (const packet of requests) {
        const id = Number(packet[PACKET.id] ?? 0);
        const file = files[id];
        if (Number(packet[PACKET.type]) !== TYPE.request || file?.type !== "file") break;
        const end = { [PACKET.type]: TYPE.data, [PACKET.id]: id };
        for await (const chunk of this.#read(file)) {
          this.bytes += chunk.length;
          if (chunk.length > 0) await send([{ ...end, [PACKET.data]: chunk }]);
        }
        await send([end]);
      }
      await send([{ [PACKET.type]: TYPE.finished }]);
    } catch (error) {
      await send([{ [PACKET.type]: TYPE.error, [PACKET.data]: Buffer.from((error as Error).message) }]);
    }
  }

  /** The builder requests the Dockerfile, then the ignore file, and then the context. */
  #select({ "dir-name": directory, followpaths }: Call["headers"]): IndexedFile[] {
    const { root, dockerfile } = this.#context;
    if (directory === "dockerfile")
      return this.#files.filter(
        ({ name }) => `${dockerfile}/`.startsWith(`${name}/`) || name === `${dockerfile}${IGNORE_FILE}`,
      );
    // as the builder does with an archive, hide these two from the build's steps if they are excluded
    const ignoreFile = this.#files.filter(({ name }) => name === IGNORE_FILE);
    const ignore = new IgnorePatterns(
      ignoreFile.flatMap(({ name }) => parseIgnoreFile(readFileSync(join(root, name)))),
    );
    const hidden = [IGNORE_FILE, dockerfile].filter((name) => ignore.excludes(name));
    return (followpaths === IGNORE_FILE ? ignoreFile : this.#files).filter(
      ({ name }) => !hidden.includes(name),
    );
  }

  #read({ name, size = 0 }: IndexedFile): Buffer[] | AsyncIterable<Buffer> {
    const { root, more } = this.#context;
    if (Object.hasOwn(more, name)) return [Buffer.from(more[name] ?? "")];
    const path = nameBytes(join(root, name));
    return size <= CHUNK_BYTES
      ? [readFileSync(path).subarray(0, size)]
      : createReadStream(path, { end: size - 1, highWaterMark: CHUNK_BYTES });
  }
}

function statOf(file: IndexedFile): Fields {
  const seconds = Math.floor(file.mtime.getTime() / 1000);
  // The daemon compares only size and time. With the checksum as nanoseconds, it also notices a change that keeps both.
  const nanos = file.size ? file.checksum % NANOS : 0;
  return {
    [STAT.path]: nameBytes(file.name),
    [STAT.mode]: goMode(file),
    [STAT.size]: file.size,
    [STAT.modTime]: BigInt.asIntN(64, BigInt(seconds) * BigInt(NANOS) + BigInt(nanos)),
    [STAT.linkname]: file.linkname ? nameBytes(file.linkname) : undefined,
  };
}

/** Go's `os.FileMode`. */
function goMode({ type, mode }: IndexedFile): number {
  const kind = type === "directory" ? 2 ** 31 : type === "symlink" ? 2 ** 27 : 0;
  const [setIds, sticky] = [(mode & 0o6000) << 12, (mode & 0o1000) << 11];
  return kind + setIds + sticky + (mode & 0o777);
}
