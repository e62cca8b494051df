import { quote } from "../../values/go-format.ts";
import { syntaxError } from "../error.ts";
import { splitPair, splitWords } from "../text/words.ts";
import type { ArgInstruction } from "../types.ts";

/** Reads `key=value …`, or the older form `key value`, the arguments of ENV and LABEL. */
export function parsePairs(
  rest: string,
  name: string,
  escapeToken: string,
): { key: string; value: string }[] {
  const words = splitWords(rest, escapeToken);
  if (words.length === 0) throw syntaxError(`${name} requires at least one argument`);
  if (isOldForm(rest, escapeToken)) {
    const pair = splitPair(rest);
    if (pair === undefined) throw syntaxError(`${name} must have two arguments`);
    return [{ key: pair[0], value: pair[1] }];
  }
  return words.map((word) => {
    const equals = word.indexOf("=");
    if (equals < 0) {
      throw syntaxError(`Syntax error - can't find = in ${quote(word)}. Must be of the form: name=value`);
    }
    if (equals === 0) throw syntaxError(`${name} names can not be blank`);
    return { key: word.slice(0, equals), value: word.slice(equals + 1) };
  });
}

/** Whether ENV or LABEL uses the legacy form `key value`. */
export function isOldForm(rest: string, escapeToken: string): boolean {
  return !splitWords(rest, escapeToken)[0]?.includes("=");
}

/** Reads `name` and `name=value`, the arguments of ARG. */
export function parseArgs(rest: string, comments: string[], escapeToken: string): ArgInstruction["args"] {
  const words = splitWords(rest, escapeToken);
  if (words.length === 0) throw syntaxError("ARG requires at least one argument");
  return words.map((word) => {
    const equals = word.indexOf("=");
    if (equals === 0) throw syntaxError("ARG names can not be blank");
    const key = equals < 0 ? word : word.slice(0, equals);
    const value = equals < 0 ? undefined : word.slice(equals + 1);
    const description = describe(comments, key);
    return { key, value, ...(description !== undefined && { description }) };
  });
}

/** The description of a stage or argument in the comments above it: `# name description`. */
export function describe(comments: string[], name: string): string | undefined {
  return comments.find((comment) => comment.startsWith(`${name} `))?.slice(name.length + 1);
}
