// Sends only the changed files of a context, by BuildKit's FileSync (runtime-native/session/proto/filesync.proto).

import { createHash } from "node:crypto";
import { createReadStream, readFileSync } from "node:fs";
import { join } from "node:path";
import { IgnorePatterns, parseIgnoreFile } from "@creel/shared/text";
import { nameBytes } from "../../archive/file-names.ts";
import type { ContextFile, DirectoryContext } from "./directory.ts";
import type { IndexedFile } from "./file-index.ts";
import { FileList, type ListedFile } from "./file-list.ts";
import { type Call, encode, type Fields } from "./grpc.ts";

/** Below this size, sending a full archive is faster than the round trips of a session. */
const MIN_BYTES = 2 << 20;
const TAR_HEADER_BYTES = 512;
const CHUNK_BYTES = 256 << 10;
const STATS_PER_WRITE = 500;
const IGNORE_FILE = ".dockerignore";
const NANOS = 1_000_000_000;

/** The field numbers of `Packet` and `Stat`, and the types of packets. */
const PACKET = { type: 1, stat: 2, id: 3, data: 4, summary: 1000 };
const STAT = { path: 1, mode: 2, size: 5, modTime: 6, linkname: 7, unchanged: 1000 };
const TYPE = { request: 1, data: 2, finished: 3, error: 4 };

/**
 * Whether to sync incrementally: the context must be large enough, have no FIFOs or devices, and its Dockerfile and ignore
 * files must not be links.
 */
export function shouldSync({ needed }: DirectoryContext, files: ContextFile[]): boolean {
  const isOrdinary = ({ name, stat }: ContextFile): boolean =>
    needed.has(name)
      ? stat.isFile() && stat.nlink === 1
      : stat.isFile() || !(stat.isFIFO() || stat.isBlockDevice() || stat.isCharacterDevice());
  const bytes = files.reduce((sum, { stat }) => sum + TAR_HEADER_BYTES + (stat.isFile() ? stat.size : 0), 0);
  return bytes >= MIN_BYTES && files.every(isOrdinary);
}

/** Serves a directory to a daemon, which keeps it in its build cache. */
export class FileSync {
  readonly #context: DirectoryContext;
  /** The files that build steps can access. */
  readonly #visible: FileList;
  /** Identifies the daemon's cached copy. */
  readonly key: string;
  /** The size of the file contents sent so far. */
  bytes = 0;

  constructor(context: DirectoryContext, files: IndexedFile[]) {
    this.#context = context;
    const hidden = hiddenNames(context, files);
    this.#visible = new FileList(files.filter(({ name }) => !hidden.includes(name)));
    this.key = createHash("sha256").update(context.root).digest("hex");
  }

  /** `DiffCopy`: lists the files, and sends those that the daemon requests. */
  async serve({ headers, requests, send }: Call): Promise<void> {
    try {
      const files = this.#visible.since(String(headers["creel-summary"] ?? ""));
      for (let at = 0; at < files.length; at += STATS_PER_WRITE)
        await send(
          files.slice(at, at + STATS_PER_WRITE).map((file) => ({ [PACKET.stat]: encode(statOf(file)) })),
        );
      await send([{ [PACKET.summary]: Buffer.from(this.#visible.summary) }]);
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

  #read({ name, size = 0 }: IndexedFile): Buffer[] | AsyncIterable<Buffer> {
    const { root, more } = this.#context;
    if (Object.hasOwn(more, name)) return [Buffer.from(more[name] ?? "")];
    const path = nameBytes(join(root, name));
    return size <= CHUNK_BYTES
      ? [readFileSync(path).subarray(0, size)]
      : createReadStream(path, { end: size - 1, highWaterMark: CHUNK_BYTES });
  }
}

/** As the builder does with an archive, hides the Dockerfile and the ignore file from the steps if they are excluded. */
function hiddenNames({ root, dockerfile }: DirectoryContext, files: IndexedFile[]): string[] {
  if (!files.some(({ name }) => name === IGNORE_FILE)) return [];
  const ignore = new IgnorePatterns(parseIgnoreFile(readFileSync(join(root, IGNORE_FILE))));
  return [IGNORE_FILE, dockerfile].filter((name) => ignore.excludes(name));
}

function statOf(file: ListedFile): Fields {
  // The daemon compares only size and time. With the checksum as nanoseconds, it also notices a change that keeps both.
  const nanos = file.size ? file.checksum % NANOS : 0;
  return {
    [STAT.path]: nameBytes(file.name),
    [STAT.mode]: goMode(file),
    [STAT.size]: file.size,
    [STAT.modTime]: BigInt.asIntN(64, BigInt(file.seconds) * BigInt(NANOS) + BigInt(nanos)),
    [STAT.linkname]: file.linkname ? nameBytes(file.linkname) : undefined,
    [STAT.unchanged]: file.isUnchanged ? 1 : 0,
  };
}

/** Go's `os.FileMode`. */
function goMode({ type, mode }: IndexedFile): number {
  const kind = type === "directory" ? 2 ** 31 : type === "symlink" ? 2 ** 27 : 0;
  const [setIds, sticky] = [(mode & 0o6000) << 12, (mode & 0o1000) << 11];
  return kind + setIds + sticky + (mode & 0o777);
}
