import { type CreelError, invalid } from "../errors/error.ts";
import { decodeText } from "./decode.ts";

/** An encoding error and its 1-based position. */
export interface TextProblem {
  line: number;
  column: number;
  message: string;
}

/** The text of a file that a user wrote, or why it is not text. */
export function readText(data: Uint8Array | string): { text: string } | { problem: TextProblem } {
  const { text, valid } = decodeText(data);
  const at = text.search(valid ? /\0/ : /[\0\uFFFD]/);
  if (at < 0) return { text };
  const message = text[at] === "\0" ? "the text contains a NUL character" : "the text is not valid UTF-8";
  return { problem: { ...positionOf(text, at), message: `${message}: save the file as UTF-8` } };
}

/** Decodes a text file that a user wrote; `name` is for the error if it is not text. */
export function textOf(data: Uint8Array | string, name: string): string {
  const found = readText(data);
  if ("text" in found) return found.text;
  throw invalidAt(name, found.problem);
}

/** Certificates or a key in PEM format, as UTF-8. The text around them can have any encoding. */
export function pemOf(data: Uint8Array): Buffer {
  return Buffer.from(decodeText(data).text);
}

/** Parses a user's JSON file. The error names the file, and points out lookalike characters such as typographic quotes. */
export function jsonOf(data: Uint8Array | string, name: string): unknown {
  const text = textOf(data, name);
  try {
    return JSON.parse(text);
  } catch (error) {
    const outsideOfStrings = /"(?:[^"\\\n]|\\.)*"|([^\0-\x7F])/gu;
    const found = text.matchAll(outsideOfStrings).find(([, character]) => character !== undefined);
    if (found !== undefined)
      throw invalidAt(name, { ...positionOf(text, found.index), message: lookalike(found[1]!) });
    throw invalid(`${name} is not JSON: ${(error as Error).message}`, error);
  }
}

/** Describes a character found where ASCII is expected, such as a no-break space. */
export function lookalike(character: string): string {
  const code = `U+${character.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0")}`;
  if (character === "\u00A0") return `no-break space (${code}): replace it with an ordinary space`;
  if (/\s/.test(character)) return `unusual space (${code}): replace it with an ordinary space`;
  if (/[\u2018-\u201F\u00AB\u00BB]/.test(character))
    return `typographic quote ${character} (${code}): replace it with " or '`;
  return `unexpected character ${character} (${code})`;
}

function positionOf(text: string, at: number): { line: number; column: number } {
  const before = text.slice(0, at).split("\n");
  return { line: before.length, column: before.at(-1)!.length + 1 };
}

function invalidAt(name: string, { line, column, message }: TextProblem): CreelError {
  return invalid(`${name}:${line}:${column}: ${message}`);
}
