import { createHash } from "node:crypto";
import {
  existsSync,
  lstatSync,
  readdirSync,
  readFileSync,
  realpathSync,
  type Stats,
  statSync,
} from "node:fs";
import { basename, isAbsolute, join, posix, relative, sep } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { invalid } from "@creel/shared/errors";
import { decodeText, IgnorePatterns, type IgnoreResult, parseIgnoreFile } from "@creel/shared/text";
import { pack } from "tar-stream";
import { ArchiveWriter } from "../container/cp/pack.ts";

const URL_PREFIX = /^(https?:\/\/|git:\/\/|ssh:\/\/|git@|github\.com\/)/;

/** The context of a build, as it is sent to the daemon. */
export interface BuildContext {
  /** The URL from which the daemon takes it; empty if it is `body`. */
  remote: string;
  /** A tar archive, or a Dockerfile alone. */
  body: Readable | undefined;
  /** The Dockerfile's path in the context; empty for the default. */
  dockerfile: string;
  /** The Dockerfile's name and text, if this command has read it. */
  source: { name: string; text: string } | undefined;
  /** The size of the files sent so far. */
  bytes(): number;
  /** Of the files of a directory, once they are sent; without their times. */
  digest?(): string;
}

/** Opens the context that `creel build` names: a directory, a URL, or `-` for standard input; `file` is the option --file. */
export async function openContext(where: string, file: string | undefined): Promise<BuildContext> {
  const other = { source: undefined, bytes: () => 0, dockerfile: file ?? "" };
  if (where === "-") {
    if (file === "-") throw invalid("standard input cannot be both the context and the Dockerfile");
    if (process.stdin.isTTY)
      throw invalid("standard input is a terminal: give it a Dockerfile or an archive, for example with `<`");
    return { ...other, remote: "", body: process.stdin };
  }
  if (existsSync(where)) {
    if (!statSync(where).isDirectory())
      throw invalid(
        `the context ${where} is not a directory: name the directory, and the Dockerfile with -f`,
      );
    const path = file === "-" ? undefined : findDockerfile(realpathSync(where), file);
    return openDirectory(where, path, path === undefined ? await buffer(process.stdin) : readFileSync(path));
  }
  if (!URL_PREFIX.test(where)) throw invalid(`the context ${where} does not exist`);
  if (file === "-") throw invalid("a Dockerfile on standard input needs a directory as context, not a URL");
  return { ...other, remote: where, body: undefined };
}

/** The context of an image with nothing but the files of a directory. */
export function openFiles(where: string): BuildContext {
  if (!statSync(where, { throwIfNoEntry: false })?.isDirectory())
    throw invalid(`the context ${where} is not a directory`);
  return openDirectory(where, undefined, Buffer.from("FROM scratch\nCOPY . /\n"));
}

interface DirectoryContext {
  root: string;
  ignore: IgnorePatterns;
  /** Files that the daemon needs even if they are excluded. */
  needed: Set<string>;
  /** Files that are not in the directory, by name. */
  more: Record<string, string | Buffer>;
}

/** `saved`: the Dockerfile, which is at `path` if it is a file. */
function openDirectory(where: string, path: string | undefined, saved: Buffer): BuildContext {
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
    ignore: new IgnorePatterns(parseIgnoreFile(ignored, ignoreFile && basename(ignoreFile))),
    needed: new Set([dockerfile, `${dockerfile}.dockerignore`, ".dockerignore"]),
    more: isInside
      ? {}
      : { [hidden]: saved, [`${hidden}.dockerignore`]: `${decodeText(ignored).text}\n${hidden}*\n` },
  };
  const archive = pack();
  const hash = createHash("sha256");
  const writer = new ArchiveWriter(archive, { owners: false, hash });
  writeContext(writer, context).then(
    () => archive.finalize(),
    (error: Error) => archive.destroy(error),
  );
  return {
    remote: "",
    body: Readable.from(archive),
    dockerfile,
    source: { name: path === undefined ? "Dockerfile" : basename(path), text },
    bytes: () => writer.bytes,
    digest: () => hash.copy().digest("hex"),
  };
}

/** The Dockerfile's path, links resolved. */
function findDockerfile(root: string, file: string | undefined): string {
  const names = file === undefined ? ["Dockerfile", "dockerfile"].map((name) => join(root, name)) : [file];
  const found = names.find(existsSync);
  if (found === undefined) throw invalid(`there is no Dockerfile ${names[0]}: name it with -f`);
  if (!statSync(found).isFile()) throw invalid(`the Dockerfile ${found} is not a file`);
  return realpathSync(found);
}

async function writeContext(writer: ArchiveWriter, context: DirectoryContext): Promise<void> {
  const { root, ignore, needed, more } = context;
  const written = new Set<string>();
  /** Writes the directories above a file that have been skipped, because all else in them is excluded. */
  const writeParents = async (name: string) => {
    const parent = posix.dirname(name);
    if (parent === "." || written.has(parent)) return;
    await writeParents(parent);
    await write(parent, lstatSync(join(root, parent)));
  };
  const write = async (name: string, stat: Stats) => {
    written.add(name);
    await writer.addAlone(join(root, name), name, stat);
  };
  const visit = async (directory: string, above?: IgnoreResult): Promise<void> => {
    for (const child of readdirSync(join(root, directory)).sort()) {
      const name = posix.join(directory, child);
      const stat = lstatSync(join(root, name));
      const result = ignore.match(name, above);
      const { excluded } = result;
      if (!excluded || needed.has(name)) {
        await writeParents(name);
        await write(name, stat);
      }
      const isNeeded = [...needed].some((each) => each.startsWith(`${name}/`));
      if (stat.isDirectory() && (!excluded || isNeeded || ignore.mayContainIncluded(name)))
        await visit(name, result);
    }
  };
  await visit("");
  for (const [name, text] of Object.entries(more)) await writer.addText(name, text);
}
