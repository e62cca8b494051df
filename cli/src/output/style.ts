import type { WriteStream } from "node:tty";

/** Whether to use colours: on a terminal, unless NO_COLOR is set. */
export function hasColour(
  stream: Pick<WriteStream, "isTTY"> = process.stdout,
  env: NodeJS.ProcessEnv = process.env,
): boolean {
  return Boolean(stream.isTTY) && !env.NO_COLOR && env.TERM !== "dumb";
}

const CODES = {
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

/** Splits a text at the sequences that {@link paint} writes. */
export const OWN_COLOUR = new RegExp(`(\x1b\\[(?:0|${Object.values(CODES).join("|")})m)`);

/** Colours a text if colours are in use. */
export function paint(colour: keyof typeof CODES, text: string, on = hasColour()): string {
  return on && text !== "" ? `\x1b[${CODES[colour]}m${text}\x1b[0m` : text;
}

/** The terminal's width; undefined if standard output is not a terminal. */
export function terminalWidth(): number | undefined {
  return process.stdout.isTTY ? process.stdout.columns || undefined : undefined;
}
