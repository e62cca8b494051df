import { createHash } from "node:crypto";
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, isAbsolute, join, relative, sep } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { invalid } from "@creel/shared/errors";
import { decodeText, IgnorePatterns, parseIgnoreFile } from "@creel/shared/text";
import { writeTar } from "../../archive/tar.ts";
import { CONTEXT_URL } from "../../options/files.ts";
import { ArchiveWriter } from "../container/cp/pack.ts";
import { type ContextFile, type DirectoryContext, filesOf, writeContext } from "./directory.ts";
import { indexFiles } from "./file-index.ts";
import { FileSync, shouldSync } from "./file-sync.ts";

/** The context of a build, as it is sent to the daemon. */
export interface BuildContext {
  /** The URL that the daemon fetches the context from, "client-session" with `sync`, or empty if `body` is the context. */
  remote: string;
  /** A tar archive, or a Dockerfile alone. */
  body: Readable | undefined;
  /** If set, the daemon requests only changed files, and `body` is an archive with just the Dockerfile. */
  sync?: FileSync;
  /** The Dockerfile's path in the context; empty for the default. */
  dockerfile: string;
  /** The Dockerfile's name and text, if this command has read it. */
  source: { name: string; text: string } | undefined;
  /** The size of the files sent so far. */
  bytes(): number;
  /** The digest of a directory's files, excluding timestamps. Valid once they have been sent. */
  digest?(): string;
}

interface SyncOptions {
  /** Allow incremental transfer of a large directory. Set when the daemon is remote. */
  maySync?: boolean;
  /** Aborts indexing the directory. */
  signal?: AbortSignal;
}

/** Opens the context that `creel build` names: a directory, a URL, or `-` for standard input; `file` is the option --file. */
export async function openContext(
  location: string,
  file: string | undefined,
  options: SyncOptions = {},
): Promise<BuildContext> {
  const defaults = { source: undefined, bytes: () => 0, dockerfile: file ?? "" };
  if (location === "-") {
    if (file === "-") throw invalid("standard input cannot be both the context and the Dockerfile");
    if (process.stdin.isTTY)
      throw invalid("standard input is a terminal: pipe in a Dockerfile or an archive");
    return { ...defaults, remote: "", body: process.stdin };
  }
  if (existsSync(location)) {
    if (!statSync(location).isDirectory())
      throw invalid(
        `the context ${location} is not a directory: pass the directory, and select the Dockerfile with -f`,
      );
    const path = file === "-" ? undefined : findDockerfile(realpathSync(location), file);
    return openDirectory(
      location,
      path,
      path === undefined ? await buffer(process.stdin) : readFileSync(path),
      options,
    );
  }
  if (!CONTEXT_URL.test(location)) throw invalid(`the context ${location} does not exist`);
  if (file === "-") throw invalid("a Dockerfile on standard input needs a directory as context, not a URL");
  return { ...defaults, remote: location, body: undefined };
}

/** A context that builds an image containing only the files of a directory. */
export function openFiles(location: string): Promise<BuildContext> {
  if (!statSync(location, { throwIfNoEntry: false })?.isDirectory())
    throw invalid(`the context ${location} is not a directory`);
  return openDirectory(location, undefined, Buffer.from("FROM scratch\nCOPY . /\n"));
}

/** The entries of a directory that a build would get; `file` is the option --file. */
export function listContext(location: string, file: string | undefined): ContextFile[] {
  return filesOf(readContext(location, file).directory);
}

/** A directory's ignore patterns and the text of its Dockerfile. `inline` takes the place of that file. */
export function readContext(
  location: string,
  file: string | undefined,
  inline?: string,
): { directory: DirectoryContext; text: string } {
  const path = inline === undefined ? findDockerfile(realpathSync(location), file) : undefined;
  const content = path === undefined ? Buffer.from(inline ?? "") : readFileSync(path);
  return { directory: directoryContext(location, path, content), text: decodeText(content) };
}

/** `path` is the Dockerfile's location, or undefined if its content did not come from a file. */
function directoryContext(
  location: string,
  path: string | undefined,
  dockerfileContent: Buffer,
): DirectoryContext {
  const root = realpathSync(location);
  const text = decodeText(dockerfileContent);
  const specificIgnoreFile = path === undefined ? "" : `${path}.dockerignore`;
  const ignoreFile = [specificIgnoreFile, join(root, ".dockerignore")].find(
    (each) => each !== "" && existsSync(each),
  );
  const ignored = ignoreFile === undefined ? "" : readFileSync(ignoreFile);
  const inside = path === undefined ? "../" : relative(root, path).replaceAll(sep, "/");
  const isInside = !inside.startsWith("../") && !isAbsolute(inside);
  // The name depends only on the content, so that repeated builds hit the cache.
  const hidden = `.dockerfile.${createHash("sha256").update(text).digest("hex").slice(0, 16)}`;
  const dockerfile = isInside ? inside : hidden;
  return {
    root,
    dockerfile,
    ignore: new IgnorePatterns(parseIgnoreFile(ignored, ignoreFile && basename(ignoreFile))),
    needed: new Set([dockerfile, `${dockerfile}.dockerignore`, ".dockerignore"]),
    more: isInside
      ? {}
      : {
          [hidden]: dockerfileContent,
          [`${hidden}.dockerignore`]: `${decodeText(ignored)}\n${hidden}*\n`,
        },
  };
}

async function openDirectory(
  location: string,
  path: string | undefined,
  dockerfileContent: Buffer,
  { maySync, signal }: SyncOptions = {},
): Promise<BuildContext> {
  const context = directoryContext(location, path, dockerfileContent);
  const { dockerfile } = context;
  const text = decodeText(dockerfileContent);
  const hash = createHash("sha256");
  const common = {
    dockerfile,
    source: { name: path === undefined ? "Dockerfile" : basename(path), text },
    digest: () => hash.copy().digest("hex"),
  };
  const listed = maySync ? [...filesOf(context)] : undefined;
  if (listed && shouldSync(context, listed)) {
    const sync = new FileSync(context, await indexFiles(context, listed, hash, signal));
    return {
      ...common,
      remote: "client-session",
      body: definitionArchive(dockerfile, dockerfileContent),
      sync,
      bytes: () => sync.bytes,
    };
  }
  let writer: ArchiveWriter | undefined;
  const archive = writeTar(async (sink) => {
    writer = new ArchiveWriter(sink, { owners: false, hash });
    await writeContext(writer, context, listed ?? filesOf(context));
  });
  return { ...common, remote: "", body: Readable.from(archive), bytes: () => writer?.bytes ?? 0 };
}

/**
 * An archive of the Dockerfile and its ignore file, which saves the daemon from requesting them. The ignore file is empty
 * because the client has already applied the patterns.
 */
function definitionArchive(dockerfile: string, content: Buffer): Readable {
  return Readable.from(
    writeTar(async (sink) => {
      const writer = new ArchiveWriter(sink, { owners: false });
      await writer.addText(dockerfile, content);
      await writer.addText(`${dockerfile}.dockerignore`, "");
    }),
  );
}

/** The Dockerfile's path, links resolved. */
function findDockerfile(root: string, file: string | undefined): string {
  const names = file === undefined ? ["Dockerfile", "dockerfile"].map((name) => join(root, name)) : [file];
  const found = names.find(existsSync);
  if (found === undefined) throw invalid(`cannot find the Dockerfile ${names[0]}: specify it with -f`);
  if (!statSync(found).isFile()) throw invalid(`the Dockerfile ${found} is not a file`);
  return realpathSync(found);
}
