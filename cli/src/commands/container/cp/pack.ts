import type { Hash } from "node:crypto";
import { createReadStream, lstatSync, readFileSync, readlinkSync, type Stats, statSync } from "node:fs";
import { basename, join, resolve, sep } from "node:path";
import { invalid } from "@creel/shared/errors";
import { decodeName, nameBytes, namesIn } from "../../../archive/file-names.ts";
import { type EntrySink, writeTar } from "../../../archive/tar.ts";
import type { Header } from "../../../archive/tar-header.ts";
import { deviceNode } from "./device-nodes.ts";

/** Larger files are streamed. */
export const MAX_SMALL_FILE = 1 << 20;

const ON_WINDOWS = process.platform === "win32";

/** A file's Linux mode. Windows has no executable bit, so all files are marked executable there, as docker does. */
export function modeOf({ mode }: Stats): number {
  return ON_WINDOWS ? (mode & 0o755) | 0o111 : mode & 0o7777;
}

interface PackOptions {
  /** Preserve owners; otherwise all files belong to root. */
  owners: boolean;
  /** If the path is a symbolic link, copy its target. */
  followLink: boolean;
  warn(line: string): void;
}

/** A local file or folder that can be sent as a tar archive. */
export interface PackedPath {
  /** The last part of its path. */
  name: string;
  folder: boolean;
  /** Creates the archive, in which the file or folder is called `name`. */
  archive(name: string): AsyncIterable<unknown>;
  /** The size of the files packed so far. */
  bytes(): number;
}

/** Validates a local path. Its content is read lazily, as the archive is consumed. */
export function packPath(path: string, o: PackOptions): PackedPath {
  const stat = o.followLink || path.endsWith("/") || path.endsWith("/.") ? statSync : lstatSync;
  let root: Stats;
  try {
    root = stat(path);
  } catch (error) {
    throw invalid((error as Error).message);
  }
  if (path.endsWith("/") && !root.isDirectory()) throw invalid(`${path} is not a directory`);
  let bytes = 0;
  return {
    name: basename(resolve(path)),
    folder: root.isDirectory(),
    bytes: () => bytes,
    archive: (name) =>
      writeTar(async (sink) => {
        const writer = new ArchiveWriter(sink, o);
        await writer.add(path, name, root);
        bytes = writer.bytes;
      }),
  };
}

/** `hash` receives the names, modes and contents of the files. */
type WriterOptions = Pick<PackOptions, "owners"> & { hash?: Hash };

/** The header fields that are hashed before the content of a non-streamed entry. */
export function hashedHeader({ name, mode, size, type, linkname }: Partial<Header>): string {
  return JSON.stringify([name, mode, size, type, linkname]);
}

/** Reads local files as the entries of an archive. */
export class ArchiveWriter {
  readonly #sink: EntrySink;
  readonly #options: WriterOptions;
  /** The first name of each hard-linked file, by device and inode. */
  readonly #links = new Map<string, string>();
  /** The size of the files written so far. */
  bytes = 0;

  constructor(sink: EntrySink, o: WriterOptions) {
    this.#sink = sink;
    this.#options = o;
  }

  /** Adds a file, or a directory recursively. */
  async add(path: string, name: string, stat: Stats): Promise<void> {
    await this.addEntry(path, name, stat);
    if (!stat.isDirectory()) return;
    for (const child of namesIn(path)) {
      const inside = join(path, child);
      await this.add(inside, `${name}/${child}`, lstatSync(nameBytes(inside)));
    }
  }

  /** Adds a file, or a directory without its contents. */
  async addEntry(path: string, name: string, stat: Stats): Promise<void> {
    const [uid, gid] = this.#options.owners ? [stat.uid, stat.gid] : [0, 0];
    // `stat.mtime` is rounded, possibly into the next second
    const mtime = new Date(Math.floor(stat.mtimeMs));
    const header: Header = { name, type: "file", mode: modeOf(stat), mtime, uid, gid };
    if (stat.isDirectory()) {
      await this.#entry({ ...header, name: `${name}/`, type: "directory" });
    } else if (stat.isSymbolicLink()) {
      await this.#entry({
        ...header,
        type: "symlink",
        linkname: decodeName(readlinkSync(nameBytes(path), "buffer")).replaceAll(sep, "/"),
      });
    } else if (stat.isFile()) {
      await this.#file(path, header, stat);
    } else {
      // sockets are left out: without a listener they are useless
      const node = deviceNode(stat);
      if (node !== undefined) await this.#entry({ ...header, ...node });
    }
  }

  async #file(path: string, header: Header, stat: Stats): Promise<void> {
    const key = `${stat.dev}:${stat.ino}`;
    // Windows inode numbers exceed the precision of a number, so hard links are not detected there.
    const first = stat.nlink > 1 && !ON_WINDOWS ? this.#links.get(key) : undefined;
    if (first !== undefined) return await this.#entry({ ...header, type: "link", linkname: first });
    if (stat.nlink > 1) this.#links.set(key, header.name);
    if (stat.size <= MAX_SMALL_FILE) {
      const content = readFileSync(nameBytes(path));
      this.bytes += content.length;
      return await this.#entry({ ...header, size: content.length }, content);
    }
    // a file that grows in the meantime is cut at its initial size
    const content = createReadStream(nameBytes(path), { end: stat.size - 1, highWaterMark: MAX_SMALL_FILE });
    this.#options.hash?.update(JSON.stringify([header.name, header.mode, stat.size]));
    const { hash } = this.#options;
    if (hash) content.pause().on("data", (chunk) => hash.update(chunk));
    await this.#sink({ ...header, size: stat.size }, content);
    this.bytes += stat.size;
  }

  /** Adds a file that does not exist on disk. */
  async addText(name: string, text: string | Buffer): Promise<void> {
    await this.#entry(
      { name, mode: 0o600, uid: 0, gid: 0, mtime: new Date(0), type: "file" },
      Buffer.from(text),
    );
  }

  #entry(header: Header, content: Buffer = Buffer.alloc(0)): Promise<void> {
    this.#options.hash?.update(hashedHeader(header)).update(content);
    return this.#sink(header, content);
  }
}
