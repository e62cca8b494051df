import { stripVTControlCharacters } from "node:util";

/** Converts untrusted text to one line without terminal control sequences. */
export function printable(text: string): string {
  return stripVTControlCharacters(text)
    .replace(/\r?\n?$/, "")
    .replaceAll("\t", "    ")
    .replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, " ");
}
