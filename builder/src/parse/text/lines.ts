import { syntaxError } from "../error.ts";

/** BuildKit's limit. */
const MAX_LINE_BYTES = 65_535;

/** Reads a text line by line. */
export class Lines {
  /** Number of the line that was read last, from 1. */
  number = 0;
  readonly #text: string;
  #at = 0;

  constructor(text: string) {
    this.#text = text;
  }

  /** Returns the next line with its line break, without consuming it; undefined at the end. */
  peek(): string | undefined {
    if (this.#at >= this.#text.length) return undefined;
    return this.#text.slice(this.#at, this.#text.indexOf("\n", this.#at) + 1 || this.#text.length);
  }

  /** The next line with its line break; undefined at the end. */
  next(): string | undefined {
    const line = this.peek();
    if (line === undefined) return undefined;
    this.#at += line.length;
    this.number++;
    // a character of a JavaScript string has up to 3 bytes in UTF-8
    if (line.length * 3 > MAX_LINE_BYTES && Buffer.byteLength(line.replace(/\n$/, "")) > MAX_LINE_BYTES) {
      throw syntaxError(`dockerfile line greater than max allowed size of ${MAX_LINE_BYTES}`);
    }
    return line;
  }
}

/** Strips the trailing LF or CRLF. */
export function withoutBreak(line: string): string {
  let end = line.length;
  while (end > 0 && (line[end - 1] === "\n" || line[end - 1] === "\r")) end--;
  return line.slice(0, end);
}
