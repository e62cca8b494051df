import { createHash } from "node:crypto";
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, isAbsolute, join, relative, sep } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { invalid } from "@creel/shared/errors";
import { decodeText, IgnorePatterns, parseIgnoreFile } from "@creel/shared/text";
import { ArchiveWriter } from "../container/cp/pack.ts";
import { writeTar } from "../container/cp/tar.ts";
import { type DirectoryContext, filesOf, writeContext } from "./directory.ts";
import { indexFiles } from "./file-index.ts";
import { FileSync, shouldSync } from "./file-sync.ts";

const URL_PREFIX = /^(https?:\/\/|git:\/\/|ssh:\/\/|git@|github\.com\/)/;

/** The context of a build, as it is sent to the daemon. */
export interface BuildContext {
  /** The URL from which the daemon takes it; empty if it is `body`. */
  remote: string;
  /** A tar archive, or a Dockerfile alone. */
  body: Readable | undefined;
  /** The daemon requests the files that it lacks, and `body` is an archive with only the Dockerfile. */
  sync?: FileSync;
  /** The Dockerfile's path in the context; empty for the default. */
  dockerfile: string;
  /** The Dockerfile's name and text, if this command has read it. */
  source: { name: string; text: string } | undefined;
  /** The size of the files sent so far. */
  bytes(): number;
  /** Of the files of a directory, once they are sent; without their times. */
  digest?(): string;
}

interface SyncOptions {
  /** The daemon is on another machine, so it should get only the changes of a large directory. */
  maySync?: boolean;
  /** Stops reading such a directory. */
  signal?: AbortSignal;
}

/** Opens the context that `creel build` names: a directory, a URL, or `-` for standard input; `file` is the option --file. */
export async function openContext(
  where: string,
  file: string | undefined,
  options: SyncOptions = {},
): Promise<BuildContext> {
  const other = { source: undefined, bytes: () => 0, dockerfile: file ?? "" };
  if (where === "-") {
    if (file === "-") throw invalid("standard input cannot be both the context and the Dockerfile");
    if (process.stdin.isTTY)
      throw invalid("standard input is a terminal: pipe in a Dockerfile or an archive");
    return { ...other, remote: "", body: process.stdin };
  }
  if (existsSync(where)) {
    if (!statSync(where).isDirectory())
      throw invalid(
        `the context ${where} is not a directory: pass the directory, and select the Dockerfile with -f`,
      );
    const path = file === "-" ? undefined : findDockerfile(realpathSync(where), file);
    return openDirectory(
      where,
      path,
      path === undefined ? await buffer(process.stdin) : readFileSync(path),
      options,
    );
  }
  if (!URL_PREFIX.test(where)) throw invalid(`the context ${where} does not exist`);
  if (file === "-") throw invalid("a Dockerfile on standard input needs a directory as context, not a URL");
  return { ...other, remote: where, body: undefined };
}

/** The context of an image with nothing but the files of a directory. */
export function openFiles(where: string): Promise<BuildContext> {
  if (!statSync(where, { throwIfNoEntry: false })?.isDirectory())
    throw invalid(`the context ${where} is not a directory`);
  return openDirectory(where, undefined, Buffer.from("FROM scratch\nCOPY . /\n"));
}

/** `saved`: the Dockerfile, which is at `path` if it is a file. */
async function openDirectory(
  where: string,
  path: string | undefined,
  saved: Buffer,
  { maySync, signal }: SyncOptions = {},
): Promise<BuildContext> {
  const root = realpathSync(where);
  const { text } = decodeText(saved);
  const own = path === undefined ? "" : `${path}.dockerignore`;
  const ignoreFile = [own, join(root, ".dockerignore")].find((each) => each !== "" && existsSync(each));
  const ignored = ignoreFile === undefined ? "" : readFileSync(ignoreFile);
  const inside = path === undefined ? "../" : relative(root, path).replaceAll(sep, "/");
  const isInside = !inside.startsWith("../") && !isAbsolute(inside);
  // the name depends on the text alone, so that the same build finds its steps in the cache
  const hidden = `.dockerfile.${createHash("sha256").update(text).digest("hex").slice(0, 16)}`;
  const dockerfile = isInside ? inside : hidden;
  const context: DirectoryContext = {
    root,
    dockerfile,
    ignore: new IgnorePatterns(parseIgnoreFile(ignored, ignoreFile && basename(ignoreFile))),
    needed: new Set([dockerfile, `${dockerfile}.dockerignore`, ".dockerignore"]),
    more: isInside
      ? {}
      : { [hidden]: saved, [`${hidden}.dockerignore`]: `${decodeText(ignored).text}\n${hidden}*\n` },
  };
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
      body: definitionArchive(dockerfile, saved),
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

/** Saves the daemon the round trips for these files. The ignore file is empty, because the client has applied its patterns. */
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
