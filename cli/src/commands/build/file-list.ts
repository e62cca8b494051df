// Omits unchanged directories from a context's file list. The daemon stores a summary (directory digests) of the previous list
// and sends it back, so the client keeps no state.
import { hash } from "node:crypto";
import type { IndexedFile } from "./file-index.ts";

/** The daemon accepts a summary of up to 16 KiB. */
const MAX_DIGESTS = 700;
/** 132 bits. */
const DIGEST_LENGTH = 22;
/** A prefix that keeps a summary non-empty, because an empty one is treated as absent. */
const FORMAT = "1";

/** An entry of a list. The content of an unchanged directory is omitted. */
export type ListedFile = IndexedFile & { isUnchanged?: boolean };

/** Everything below a directory. */
interface Subtree {
  digest: string;
  entries: number;
}

/** Files in the protocol's order, in which a directory is followed by its content. */
export class FileList {
  readonly #files: IndexedFile[];
  readonly #subtrees: Map<IndexedFile, Subtree>;
  /** The digests of the largest directories. */
  readonly summary: string;

  constructor(files: IndexedFile[]) {
    this.#files = files;
    this.#subtrees = subtreesOf(files);
    const largest = [...this.#subtrees.values()].sort((a, b) => b.entries - a.entries).slice(0, MAX_DIGESTS);
    this.summary = [FORMAT, ...largest.map(({ digest }) => digest)].join(".");
  }

  /** Lists the files, skipping the contents of directories whose digest is in the earlier `summary`. */
  since(summary: string): ListedFile[] {
    const known = new Set(summary.split("."));
    const listed: ListedFile[] = [];
    for (let at = 0, file = this.#files[0]; file; file = this.#files[++at]) {
      const subtree = this.#subtrees.get(file);
      if (subtree && known.has(subtree.digest)) {
        listed.push({ ...file, isUnchanged: true });
        at += subtree.entries;
      } else listed.push(file);
    }
    return listed;
  }
}

/** Computes each directory's digest. Skips directories with hard links, whose files can change through a link elsewhere. */
function subtreesOf(files: IndexedFile[]): Map<IndexedFile, Subtree> {
  const targets = new Set(files.filter(({ type }) => type === "link").map(({ linkname }) => linkname));
  const subtrees = new Map<IndexedFile, Subtree>();
  let next = 0;
  let lastLinked = -1;
  const digestBelow = (directory: IndexedFile | undefined): string => {
    const prefix = directory ? `${directory.name}/` : "";
    const first = next;
    const values: unknown[] = [prefix];
    for (let file = files[next]; file?.name.startsWith(prefix); file = files[next]) {
      if (file.type === "link" || targets.has(file.name)) lastLinked = next;
      next++;
      const content = file.type === "directory" ? digestBelow(file) : (file.linkname ?? file.checksum);
      values.push(file.name, file.type, file.mode, file.size, file.seconds, content);
    }
    const digest = hash("sha256", JSON.stringify(values), "base64url").slice(0, DIGEST_LENGTH);
    if (directory && lastLinked < first) subtrees.set(directory, { digest, entries: next - first });
    return digest;
  };
  digestBelow(undefined);
  return subtrees;
}
