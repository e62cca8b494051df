import { CODES, hasColour } from "../terminal-text.ts";

export { hasColour };

/** Colours a text if colours are in use. */
export function paint(colour: keyof typeof CODES, text: string, on = hasColour()): string {
  return on && text !== "" ? `\x1b[${CODES[colour]}m${text}\x1b[0m` : text;
}

/** The terminal's width; undefined if standard output is not a terminal. */
export function terminalWidth(): number | undefined {
  return process.stdout.isTTY ? process.stdout.columns || undefined : undefined;
}
