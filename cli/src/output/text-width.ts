import { stringWidth } from "./string-width.cjs";

// biome-ignore lint/suspicious/noControlCharactersInRegex: colours are escape sequences
const COLOURS = /\x1b\[[0-9;]*m/g;
/** Latin text and the client's own symbols, each one column wide. Escaped, since a bundle that is all ASCII loads faster. */
const NARROW = /^[ -~\u00b0\u00b5\u00b7\u00c0-\u024f\u2013\u2026\u2190-\u2193\u2500-\u259f\u2713\u2717]*$/;

export const withoutColours = (text: string): string => text.replace(COLOURS, "");

/** The number of columns that a text takes in a terminal. */
export function visibleWidth(text: string): number {
  const plain = withoutColours(text);
  return NARROW.test(plain) ? plain.length : stringWidth(plain);
}

function graphemesOf(text: string): string[] {
  const plain = withoutColours(text);
  return NARROW.test(plain)
    ? [...plain]
    : Array.from(new Intl.Segmenter().segment(plain), ({ segment }) => segment);
}

/** The first graphemes that fit into `width` columns. */
function fitting(graphemes: string[], width: number): string[] {
  let used = 0;
  for (const [i, grapheme] of graphemes.entries()) {
    used += visibleWidth(grapheme);
    if (used > width) return graphemes.slice(0, i);
  }
  return graphemes;
}

/** Cuts a text to `width` columns, with `…` at the end if something is missing. */
export function truncate(text: string, width: number): string {
  return visibleWidth(text) <= width ? text : `${fitting(graphemesOf(text), width - 1).join("")}…`;
}

/** Cuts out the middle of a name: replicas differ by their end, and images by their tag. */
export function truncateMiddle(text: string, width: number): string {
  if (visibleWidth(text) <= width) return text;
  const graphemes = graphemesOf(text);
  const end = fitting(graphemes.toReversed(), Math.floor(width / 2))
    .reverse()
    .join("");
  return `${fitting(graphemes, width - visibleWidth(end) - 1).join("")}…${end}`;
}

/** Breaks a text into lines of `width` columns at `breaks`. A longer part gets a line of its own. */
export function wrap(text: string, width: number, breaks: RegExp): string[] {
  const lines: string[] = [];
  for (const part of text.split(breaks)) {
    const joined = `${lines.at(-1)}${part}`;
    if (lines.length > 0 && visibleWidth(joined.trimEnd()) <= width) lines[lines.length - 1] = joined;
    else lines.push(part);
  }
  return lines.map((line) => line.trimEnd());
}
