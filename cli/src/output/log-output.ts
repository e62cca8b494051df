// Logs and the output of builds on a terminal. Whoever deploys a stack chooses what they say, and an admin reads them.
import { Writable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { terminalText } from "../terminal-text.ts";

const ESC = "\x1b";
const MAX_SEQUENCE = 2048;
const PARAMETERS = "\\[[0-?]{0,200}[ -/]{0,8}";
/** Of a title, a link or the clipboard. */
const STRING = `[\\]PX^_][^${ESC}\x07\\n]{0,${MAX_SEQUENCE}}`;
/** Splits a text at what programs write to terminals on purpose. */
const SEQUENCE = new RegExp(
  `(${ESC}(?:${PARAMETERS}[@-~]|${STRING}(?:\x07|${ESC}\\\\)|[()][0-~]|[78=>cM])|[\r\b\x07])`,
);
const UNFINISHED = new RegExp(`${ESC}(?:${PARAMETERS}|${STRING}${ESC}?|[()])?$`);
const COLOUR = new RegExp(`^${ESC}\\[[0-9;:]*m$`);
/** What progress bars need, and changes only the present line. */
const WITHIN_LINE = new RegExp(`^([\r\b]|${ESC}\\[[0-2]?K)$`);

/** Keeps colours and what redraws a line, leaves out other sequences, and escapes control characters. Pieces may end anywhere. */
export class LogFilter {
  readonly #decoder = new StringDecoder();
  #rest = "";
  hasColoured = false;

  next(piece: Buffer): string {
    const text = this.#rest + this.#decoder.write(piece);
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

/** Where to write a log for this stream. A file or a pipe gets its very bytes. */
export function logOutput(to: Output = process.stdout): Writable {
  if (!to.isTTY) return to;
  const known = filtered.get(to);
  if (known) return known;
  const filter = new LogFilter();
  const output = new Writable({
    write(piece: Buffer, _, done) {
      // at once, so that it stays in order with what else is printed
      to.write(filter.next(piece));
      done();
    },
  });
  process.once("exit", () => filter.hasColoured && to.write(`${ESC}[0m`));
  filtered.set(to, output);
  return output;
}
