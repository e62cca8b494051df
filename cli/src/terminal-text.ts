import type { WriteStream } from "node:tty";

/** Whether to use colours: on a terminal, unless NO_COLOR is set. */
export function hasColour(
  stream: Pick<WriteStream, "isTTY"> = process.stdout,
  env: NodeJS.ProcessEnv = process.env,
): boolean {
  return Boolean(stream.isTTY) && !env.NO_COLOR && env.TERM !== "dumb";
}

/** The colours that Creel uses. */
export const CODES = {
  bold: 1,
  dim: 2,
  inverse: 7,
  red: 31,
  green: 32,
  yellow: 33,
  blue: 34,
  magenta: 35,
  cyan: 36,
} as const;

/** Splits a text at the sequences that `paint` writes. */
const OWN_COLOUR = new RegExp(`(\x1b\\[(?:0|${Object.values(CODES).join("|")})m)`);

const RESET = "\x1b[0m";
/** Control characters other than tabs and line endings, and bidirectional text controls. */
const CONTROL = /(?!\r?\n|\t)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/**
 * Escapes terminal control characters, since labels and task output are untrusted. JSON's Unicode escapes are used, so JSON
 * output keeps its meaning. With `colours`, the sequences that `paint` writes are preserved, and reset at the end of the text.
 */
export function terminalText(text: string, colours = hasColour()): string {
  const escaped = (part: string) =>
    part.replace(CONTROL, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
  if (!colours) return escaped(text);
  const parts = text.split(OWN_COLOUR);
  const isOpen = parts.length > 1 && parts.at(-2) !== RESET;
  return parts.map((part, i) => (i % 2 ? part : escaped(part))).join("") + (isOpen ? RESET : "");
}
