// Sanitizes logs and build output for terminals. They are untrusted: any deployer controls them, and admins read them.
import { Writable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { terminalText } from "../terminal-text.ts";

const ESC = "\x1b";
const MAX_SEQUENCE = 2048;
const PARAMETERS = "\\[[0-?]{0,200}[ -/]{0,8}";
/** A control string, which sets a title, a link or the clipboard. */
const STRING = `[\\]PX^_][^${ESC}\x07\\n]{0,${MAX_SEQUENCE}}`;
/** Captures terminal control sequences, for `split`. */
const SEQUENCE = new RegExp(
  `(${ESC}(?:${PARAMETERS}[@-~]|${STRING}(?:\x07|${ESC}\\\\)|[()][0-~]|[78=>cM])|[\r\b\x07])`,
);
const UNFINISHED = new RegExp(`${ESC}(?:${PARAMETERS}|${STRING}${ESC}?|[()])?$`);
const COLOUR = new RegExp(`^${ESC}\\[[0-9;:]*m$`);
/** Sequences that affect only the current line, as progress bars need. */
const WITHIN_LINE = new RegExp(`^([\r\b]|${ESC}\\[[0-2]?K)$`);

/** Keeps colours and line redraws, drops other sequences, and escapes control characters. Sequences may span chunks. */
export class LogFilter {
  readonly #decoder = new StringDecoder();
  #rest = "";
  hasColoured = false;

  next(chunk: Buffer): string {
    const text = this.#rest + this.#decoder.write(chunk);
    this.#rest = UNFINISHED.exec(text.slice(-MAX_SEQUENCE - 3))?.[0] ?? "";
    const parts = text.slice(0, text.length - this.#rest.length).split(SEQUENCE);
    return parts.map((part, i) => (i % 2 ? this.#sequence(part) : terminalText(part, false))).join("");
  }

  #sequence(text: string): string {
    if (!COLOUR.test(text)) return WITHIN_LINE.test(text) ? text : "";
    this.hasColoured = true;
    return text;
  }
}

type Output = Writable & { isTTY?: boolean };
const filtered = new WeakMap<Output, Writable>();

/** Wraps a terminal in a {@link LogFilter}. Files and pipes are returned unchanged. */
export function logOutput(to: Output = process.stdout): Writable {
  if (!to.isTTY) return to;
  const known = filtered.get(to);
  if (known) return known;
  const filter = new LogFilter();
  const output = new Writable({
    write(chunk: Buffer, _, done) {
      // Write immediately, to stay in order with other output.
      to.write(filter.next(chunk));
      done();
    },
  });
  process.once("exit", () => filter.hasColoured && to.write(`${ESC}[0m`));
  filtered.set(to, output);
  return output;
}
