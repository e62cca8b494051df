// The one reader of the text files that users write.
import { isUtf8 } from "node:buffer";
import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js";
import { type CreelError, invalid } from "../errors/error.ts";

/** An error in a text, and its 1-based position. */
export interface TextProblem {
  line: number;
  column: number;
  message: string;
}

/** Removes a format's comments from a text. Everything else keeps its line and column. */
export type WithoutComments = (text: string) => string;

/** For formats in which only whole lines are comments. */
export const withoutCommentLines: WithoutComments = (text) => text.replace(/(?<![^\n])[ \t]*#[^\n]*/g, "");

/**
 * Decodes UTF-8, or the encoding that a byte-order mark names, by the WHATWG "decode" algorithm. Invalid bytes become U+FFFD, so
 * this alone suits only a search or an excerpt: to parse a file, use {@link readText}. A file whose only line break is CR gets LF.
 */
export function decodeText(data: Uint8Array | string): string {
  const text = legacyHookDecode(typeof data === "string" ? Buffer.from(data) : data);
  return text.includes("\n") ? text : text.replaceAll("\r", "\n");
}

/** The last four bytes of a line of ASCII, read as UTF-16: a character of two printable bytes, and one that ends with LF. */
const ASCII_READ_AS_UTF16 = /[\u2020-\u7E7E][\u0A0D\u0A20-\u0A7E]/;

/**
 * The text of a file, or why it is not text. Invalid bytes are allowed in comments. NUL is not, because it shows that a part of
 * the file is UTF-16, and a comment would hide that part.
 */
export function readText(
  data: Uint8Array | string,
  withoutComments: WithoutComments = (text) => text,
): { text: string; hasInvalidBytes: boolean } | { problem: TextProblem } {
  const text = decodeText(data);
  const problemAt = (within: string, at: number, what: string): { problem: TextProblem } => ({
    problem: { ...positionOf(within, at), message: `the text ${what}: save the file as UTF-8` },
  });
  if (text.includes("\0"))
    return problemAt(
      text,
      text.indexOf("\0"),
      "contains a NUL character, as UTF-16 from PowerShell's >> does",
    );
  const appended = typeof data === "string" || isUtf8(data) ? -1 : text.search(ASCII_READ_AS_UTF16);
  if (appended >= 0)
    return problemAt(text, appended, "is UTF-16 with a line of UTF-8, as a Unix shell's >> appends it");
  // valid UTF-8 may contain U+FFFD itself
  const hasInvalidBytes = text.includes("\uFFFD") && typeof data !== "string" && !isUtf8(data);
  const content = hasInvalidBytes ? withoutComments(text) : "";
  if (content.includes("\uFFFD")) return problemAt(content, content.indexOf("\uFFFD"), "is not valid UTF-8");
  return { text, hasInvalidBytes };
}

/** Like {@link readText}, but throws an error that names the file. */
export function textOf(data: Uint8Array | string, name: string, withoutComments?: WithoutComments): string {
  const found = readText(data, withoutComments);
  if ("text" in found) return found.text;
  throw invalidAt(name, found.problem);
}

/** Finds a Markdown code fence that was copied along with YAML or JSON. An indented one may be part of a value, unless it is first. */
export function findFence(text: string): TextProblem | undefined {
  const found = /^\s*(```|~~~)/.exec(text) ?? /\n(```|~~~)/.exec(text);
  if (!found) return undefined;
  const message = `this line is a Markdown code fence (${found[1]}): remove the fences, and any text outside them`;
  return { ...positionOf(text, found.index + found[0].length - 3), message };
}

/** Certificates or a key in PEM format, as UTF-8. The text around them can have any encoding. */
export function pemOf(data: Uint8Array): Buffer {
  return Buffer.from(decodeText(data));
}

/**
 * Parses a user's JSON file. The error names the file, and points out lookalike characters such as typographic quotes. A blank
 * file stands for `ifBlank`, if that is given.
 */
export function jsonOf(data: Uint8Array | string, name: string, ifBlank?: object): unknown {
  const text = textOf(data, name);
  if (ifBlank && text.trim() === "") return ifBlank;
  try {
    return JSON.parse(text);
  } catch (error) {
    const fence = findFence(text);
    if (fence) throw invalidAt(name, fence);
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

/** The error for a problem in the file `name`. */
export function invalidAt(name: string, { line, column, message }: TextProblem): CreelError {
  return invalid(`${name}:${line}:${column}: ${message}`);
}
