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

/** The content of a here-document, also as it was written. */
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

/** Reads a word that announces a here-document; undefined if it is another. */
export function parseHeredocWord(word: string): HeredocWord | undefined {
  const match = /^\d*<<(-?)\s*([^<]+)$/.exec(word);
  if (match === null) return undefined;
  const [, dash, delimiter] = match;
  const [name, ...others] = processWords(delimiter!, { ...RAW, quotes: "remove" });
  if (name === undefined || others.length > 0) return undefined;
  // quotes that processing removes make it literal
  const quoted = processWords(delimiter!, RAW)[0] !== name;
  return { name, expand: !quoted, removeTabs: dash === "-" };
}

/** The words of a line as written, here-documents among them. A line that no shell could read has none. */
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
      // in a file saved on Windows, the line breaks are not part of the script
      content.push(crlf ? next.replace(/\r\n$/, "\n") : next);
    }
    const raw = content.join("");
    return { name, expand, raw, content: removeTabs ? raw.replace(/(^|\n)\t+/g, "$1") : raw };
  });
}
