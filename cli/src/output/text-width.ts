// biome-ignore lint/suspicious/noControlCharactersInRegex: colours take no room
const COLOURS = /\x1b\[[0-9;]*m/g;

/** The number of characters that a terminal shows of a text. */
export function visibleWidth(text: string): number {
  return [...text.replace(COLOURS, "")].length;
}

/** Cuts a text to `width` characters, with `…` at the end if something is missing. */
export function truncate(text: string, width: number): string {
  if (visibleWidth(text) <= width) return text;
  return `${[...text.replace(COLOURS, "")].slice(0, Math.max(0, width - 1)).join("")}…`;
}

/** Cuts out the middle of a name: replicas differ by their end, and images by their tag. */
export function truncateMiddle(text: string, width: number): string {
  if (visibleWidth(text) <= width) return text;
  const letters = [...text.replace(COLOURS, "")];
  const end = Math.floor(width / 2);
  return `${letters.slice(0, width - end - 1).join("")}…${letters.slice(letters.length - end).join("")}`;
}

/** Breaks a text into lines of `width` characters at `breaks`. A longer part gets a line of its own. */
export function wrap(text: string, width: number, breaks: RegExp): string[] {
  const lines: string[] = [];
  for (const part of text.split(breaks)) {
    const joined = `${lines.at(-1)}${part}`;
    if (lines.length > 0 && visibleWidth(joined.trimEnd()) <= width) lines[lines.length - 1] = joined;
    else lines.push(part);
  }
  return lines.map((line) => line.trimEnd());
}
