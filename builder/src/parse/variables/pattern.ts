import { syntaxError } from "../error.ts";

/** Limits the cost of matching, which is up to the value's length times the pattern's length. */
const MAX_COMPARISONS = 50_000_000;

/** The token for the wildcard `?`. */
const ANY = Symbol("any character");
type Token = string | typeof ANY;

/** A shell pattern: the parts between its `*`. */
type Pattern = [Token[], ...Token[][]];

/**
 * Parses a pattern with `*`, `?` and `\`; bracket expressions are not supported. `value` is the text that it
 * will be matched against.
 */
function parsePattern(text: string, value: string[]): Pattern {
  const chars = Array.from(text);
  if (chars.length * value.length > MAX_COMPARISONS) {
    throw syntaxError("a pattern and the value that it is matched with are too long");
  }
  let part: Token[] = [];
  const parts: Pattern = [part];
  for (let i = 0; i < chars.length; i++) {
    let char = chars[i]!;
    if (char === "*") {
      part = [];
      parts.push(part);
    } else if (char === "?") part.push(ANY);
    else {
      if (char === "\\") {
        char = chars[++i] ?? "";
        // the escapes of "}" and "/" belong to ${}
        if (!["*", "?", "\\", "}", "/"].includes(char)) {
          throw syntaxError(`invalid pattern (${text}) in substitution: invalid escape '\\${char}'`);
        }
      }
      part.push(char);
    }
  }
  return parts;
}

function matchesAt(value: string[], at: number, part: Token[]): boolean {
  if (at + part.length > value.length) return false;
  for (let i = 0; i < part.length; i++) {
    if (part[i] !== ANY && part[i] !== value[at + i]) return false;
  }
  return true;
}

/** The end of the match that begins at `start`; "never" if a match can begin neither there nor later. */
function matchFrom(
  value: string[],
  start: number,
  pattern: Pattern,
  longest: boolean,
): number | "no" | "never" {
  const [first, ...rest] = pattern;
  if (!matchesAt(value, start, first)) return "no";
  let end = start + first.length;
  for (const [i, part] of rest.entries()) {
    let at = end;
    if (longest && i === rest.length - 1) {
      at = value.length - part.length;
      while (at >= end && !matchesAt(value, at, part)) at--;
      if (at < end) return "never";
    } else {
      while (at <= value.length - part.length && !matchesAt(value, at, part)) at++;
      if (at > value.length - part.length) return "never";
    }
    end = at + part.length;
  }
  return end;
}

/** `${value#pattern}`, and with `longest` `${value##pattern}`. */
export function removePrefix(value: string, pattern: string, longest: boolean): string {
  const chars = Array.from(value);
  const end = matchFrom(chars, 0, parsePattern(pattern, chars), longest);
  return typeof end === "number" ? chars.slice(end).join("") : value;
}

/** `${value%pattern}`, and with `longest` `${value%%pattern}`. */
export function removeSuffix(value: string, pattern: string, longest: boolean): string {
  const chars = Array.from(value).reverse();
  const reversed = parsePattern(pattern, chars);
  for (const part of reversed.reverse()) part.reverse();
  const end = matchFrom(chars, 0, reversed, longest);
  return typeof end === "number" ? chars.slice(end).reverse().join("") : value;
}

/** `${value/pattern/replacement}`, and with `all` `${value//pattern/replacement}`. */
export function replacePattern(value: string, pattern: string, replacement: string, all: boolean): string {
  const chars = Array.from(value);
  const parts = parsePattern(pattern, chars);
  let result = "";
  let copied = 0;
  for (let at = 0; at <= chars.length; ) {
    const end = matchFrom(chars, at, parts, true);
    if (end === "never") break;
    // no empty match right after another one
    if (end === "no" || (end === at && at === copied && at > 0)) {
      at++;
      continue;
    }
    result += chars.slice(copied, at).join("") + replacement;
    copied = end;
    if (!all) break;
    at = end > at ? end : at + 1;
  }
  return result + chars.slice(copied).join("");
}
