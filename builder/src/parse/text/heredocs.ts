import { isCreelError } from "@creel/shared/errors";
import { trim } from "@creel/shared/text";
import { syntaxError } from "../error.ts";
import type { Heredoc } from "../types.ts";
import { processWords, type WordOptions } from "../variables/lexer.ts";
import { type Lines, withoutBreak } from "./lines.ts";

/** `<<NAME`, `<<-NAME`, `3<<"NAME"`. */
interface HeredocWord {
  name: string;
  expand: boolean;
  removeTabs: boolean;
}

/** A here-document, with its raw content as written. */
export interface HeredocText extends Heredoc {
  raw: string;
}

const MAX_LENGTH = 16 * 1024 ** 2;
const RAW: WordOptions = {
  variables: () => undefined,
  escapeToken: "\\",
  quotes: "keep",
  keepUnset: true,
  maxLength: MAX_LENGTH,
};

/** Parses a word that starts a here-document; undefined for any other word. */
export function parseHeredocWord(word: string): HeredocWord | undefined {
  const match = /^\d*<<(-?)\s*([^<]+)$/.exec(word);
  if (match === null) return undefined;
  const [, dash, delimiter] = match;
  const [name, ...others] = processWords(delimiter!, { ...RAW, quotes: "remove" });
  if (name === undefined || others.length > 0) return undefined;
  // a quoted delimiter disables expansion
  const quoted = processWords(delimiter!, RAW)[0] !== name;
  return { name, expand: !quoted, removeTabs: dash === "-" };
}

/**
 * Splits a line into raw words and here-document markers. Returns none if the line is not valid shell syntax.
 */
export function splitLikeShell(line: string): (string | HeredocWord)[] {
  try {
    return processWords(line, { ...RAW, keepEscapes: true }).map((word) => parseHeredocWord(word) ?? word);
  } catch (error) {
    if (isCreelError(error, "dockerfile_invalid")) return [];
    throw error;
  }
}

/** Reads the here-documents of an instruction, whose content follows its line. */
export function readHeredocs(line: string, lines: Lines, crlf: boolean): HeredocText[] {
  const announced = splitLikeShell(line).filter((word) => typeof word !== "string");
  return announced.map(({ name, expand, removeTabs }) => {
    const content: string[] = [];
    let almost = 0;
    for (;;) {
      const next = lines.next();
      if (next === undefined) {
        const hint = almost === 0 ? "" : `, but line ${almost} has spaces beside it`;
        throw syntaxError(`unterminated heredoc: a line with only ${name} must end it${hint}`);
      }
      const end = withoutBreak(next);
      if ((removeTabs ? end.replace(/^\t+/, "") : end) === name) break;
      if (almost === 0 && trim(end) === name) almost = lines.number;
      // CRLF line endings of a file saved on Windows are normalized to LF
      content.push(crlf ? next.replace(/\r\n$/, "\n") : next);
    }
    const raw = content.join("");
    return { name, expand, raw, content: removeTabs ? raw.replace(/(^|\n)\t+/g, "$1") : raw };
  });
}
