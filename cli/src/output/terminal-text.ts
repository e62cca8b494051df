import { hasColour, OWN_COLOUR } from "./style.ts";

/** What a terminal acts on, except tabs and ends of lines, and what turns the direction of text. */
const CONTROL = /(?!\r?\n|\t)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/**
 * Text on its way out, in which nothing can move the cursor or give the terminal an order: whoever deploys a stack chooses its labels
 * and what its tasks print. Such characters are written as JSON writes them, so JSON keeps its meaning. On a terminal with colours,
 * those that `paint` uses stay, and end with the text.
 */
export function terminalText(text: string, colours = hasColour()): string {
  const escaped = (part: string) =>
    part.replace(CONTROL, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`);
  if (!colours) return escaped(text);
  const parts = text.split(OWN_COLOUR);
  const isOpen = parts.length > 1 && parts.at(-2) !== RESET;
  return parts.map((part, i) => (i % 2 ? part : escaped(part))).join("") + (isOpen ? RESET : "");
}

const RESET = "\x1b[0m";
