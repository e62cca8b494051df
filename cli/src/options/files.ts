// Files that the command line names. `-` means stdin or stdout.
import { createReadStream, createWriteStream, openSync, readFileSync, readSync } from "node:fs";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { invalid } from "@creel/shared/errors";
import { textOf, type WithoutComments, withoutCommentLines } from "@creel/shared/text";
import { fileErrorText } from "../error.ts";

const RETRY_MS = 10;

/** Cached, because Compose files are loaded more than once. */
let stdin: Buffer | undefined;

function readStdin(): Buffer {
  const chunks: Buffer[] = [];
  const chunk = Buffer.alloc(65_536);
  for (;;) {
    try {
      const length = readSync(0, chunk);
      if (length === 0) break;
      chunks.push(Buffer.from(chunk.subarray(0, length)));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      // the end of a pipe on Windows
      if (code === "EOF") break;
      if (code !== "EAGAIN") throw error;
      // Any use of process.stdin makes a pipe non-blocking, and a password manager may take a while to write.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
    }
  }
  return Buffer.concat(chunks);
}

/** Reads a file or stdin. Throws the errors of node:fs. */
export function readFileOrStdin(path: string): Buffer {
  if (path !== "-") return readFileSync(path);
  stdin ??= readStdin();
  return stdin;
}

/** The path as messages show it. */
export const inputName = (path: string): string => (path === "-" ? "standard input" : path);

function withReadError<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw invalid(`cannot read ${inputName(path)}: ${fileErrorText(error)}`);
  }
}

/** Reads a file or stdin. */
export function readInput(path: string): Buffer {
  return withReadError(path, () => readFileOrStdin(path));
}

/** Opens a file or stdin as a stream. */
export function openInput(path: string): Readable {
  return path === "-"
    ? process.stdin
    : createReadStream(path, { fd: withReadError(path, () => openSync(path, "r")) });
}

/** Reads a text file or stdin. */
export function readTextFile(path: string, withoutComments?: WithoutComments): string {
  return textOf(readInput(path), inputName(path), withoutComments);
}

/** Writes binary data to a file, or by default to stdout unless that is a terminal. */
export async function writeArchive(path: string | undefined, open: () => Promise<Readable>): Promise<void> {
  if (path !== undefined && path !== "-") return await pipeline(await open(), createWriteStream(path));
  if (process.stdout.isTTY)
    throw invalid("refusing to write an archive to a terminal: specify a file, or redirect with `>`");
  await pipeline(await open(), process.stdout, { end: false });
}

/** The lines of each `--env-file` or `--label-file`, without blank lines and `#` comments. */
export function linesOfFiles(paths: string[] | undefined): string[] | undefined {
  return paths?.flatMap((path) =>
    readTextFile(path, withoutCommentLines)
      .split(/\r?\n/)
      .flatMap((line, i) => {
        const text = line.trimStart();
        if (text === "" || text.startsWith("#")) return [];
        if (/^[^\s=]+(=|$)/.test(text)) return [text];
        throw invalid(
          `${path}:${i + 1}: "${text}" is not NAME=value: a name cannot be empty or contain whitespace`,
        );
      }),
  );
}

/** Matches remote build contexts. */
export const CONTEXT_URL = /^(https?:\/\/|git:\/\/|ssh:\/\/|git@|github\.com\/)/;
