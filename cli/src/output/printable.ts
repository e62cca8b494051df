import { stripVTControlCharacters } from "node:util";

/** Users' text as one line that cannot move a terminal's cursor or change its colours. */
export function printable(text: string): string {
  return stripVTControlCharacters(text)
    .replace(/\r?\n?$/, "")
    .replaceAll("\t", "    ")
    .replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, " ");
}
