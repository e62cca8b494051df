import { isSpace, trim, trimStart } from "@creel/shared/text";
import { syntaxError } from "../error.ts";

const SEPARATOR = /[\t\v\f\r ]+/;

/** An instruction's line, split into keyword, flags and arguments. */
export interface InstructionWords {
  /** As written. */
  keyword: string;
  /** `--name=value`, without quotes and escapes. */
  flags: string[];
  /** What follows the flags. */
  rest: string;
}

/** Splits the line of an instruction. */
export function splitInstruction(line: string, escapeToken: string): InstructionWords {
  const text = trim(line);
  const space = SEPARATOR.exec(text);
  if (space === null) return { keyword: text, flags: [], rest: "" };
  const flags = splitFlags(text.slice(space.index + space[0].length), escapeToken);
  return { keyword: text.slice(0, space.index), ...flags };
}

function splitFlags(text: string, escapeToken: string): { flags: string[]; rest: string } {
  const flags: string[] = [];
  for (let at = 0; ; ) {
    while (at < text.length && isSpace(text.charAt(at))) at++;
    if (!text.startsWith("--", at)) return { flags, rest: trim(text.slice(at)) };
    let flag = "";
    let quote = "";
    for (; at < text.length; at++) {
      const char = text.charAt(at);
      if (quote === "" && isSpace(char)) break;
      if (quote === "" ? char === "'" || char === '"' : char === quote) quote = quote === "" ? char : "";
      else if (char !== escapeToken) flag += char;
      else flag += text[++at] ?? "";
    }
    if (flag === "--") return { flags, rest: trim(text.slice(at)) };
    flags.push(flag);
  }
}

/** Splits at spaces regardless of quotes, as FROM, COPY and EXPOSE do. */
export function splitAtSpaces(text: string): string[] {
  return text === "" ? [] : text.split(SEPARATOR);
}

/**
 * Splits at spaces that are neither quoted nor escaped, as ENV, LABEL and ARG do. Quotes and escapes are
 * preserved.
 */
export function splitWords(text: string, escapeToken: string): string[] {
  const words: string[] = [];
  let word = "";
  let quote = "";
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at);
    if (quote === "" && isSpace(char)) {
      if (word !== "") words.push(word);
      word = "";
    } else if (char === escapeToken && quote !== "'") {
      at++;
      // at the end of the line it escapes nothing
      if (at < text.length) word += char + text.charAt(at);
    } else {
      if (quote === "" && (char === "'" || char === '"')) quote = char;
      else if (char === quote) quote = "";
      word += char;
    }
  }
  if (word !== "") words.push(word);
  return words;
}

/** Splits `key value` at the first space. */
export function splitPair(text: string): [string, string] | undefined {
  const space = SEPARATOR.exec(text);
  return space === null ? undefined : [text.slice(0, space.index), text.slice(space.index + space[0].length)];
}

/** Parses a JSON array of strings; undefined if the text is not JSON, which means shell form. */
export function parseStringArray(text: string): string[] | undefined {
  const json = trimStart(text);
  if (!json.startsWith("[")) return undefined;
  let values: unknown;
  try {
    values = JSON.parse(json);
  } catch {
    // invalid JSON means shell form
    return undefined;
  }
  if (!Array.isArray(values) || !values.every((value) => typeof value === "string")) {
    throw syntaxError("when using JSON array syntax, arrays must be comprised of strings only");
  }
  return values;
}
