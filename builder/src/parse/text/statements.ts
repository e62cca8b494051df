import { trim, trimStart } from "@creel/shared/text";
import { syntaxError } from "../error.ts";
import type { LineRange } from "../types.ts";
import { type HeredocText, readHeredocs } from "./heredocs.ts";
import { type Lines, withoutBreak } from "./lines.ts";
import { type InstructionWords, parseStringArray, splitInstruction } from "./words.ts";

/** An instruction whose arguments are not interpreted yet. */
export interface Statement extends InstructionWords {
  /** The whole instruction, continued lines joined. */
  text: string;
  lines: LineRange;
  /** Lines of comments right above it, without `#`. */
  comments: string[];
  heredocs: HeredocText[];
  /** There are empty lines between continued ones. */
  emptyContinuation: boolean;
}

/** Maximum length of an instruction without its here-documents. The kernel limits an argument to 128 KiB. */
const MAX_LENGTH = 1024 ** 2;
const WITH_HEREDOCS = ["RUN", "COPY", "ADD"];

/** Reads a Dockerfile instruction by instruction. */
export class StatementReader {
  /** The lines of the instruction that was read last, or of the error. */
  lines: LineRange = { start: 1, end: 1 };
  readonly #source: Lines;
  readonly #escapeToken: string;

  /** `source` must be positioned after the parser directives. */
  constructor(source: Lines, escapeToken: string) {
    this.#source = source;
    this.#escapeToken = escapeToken;
  }

  /** The next instruction; undefined at the end. */
  next(): Statement | undefined {
    let comments: string[] = [];
    for (;;) {
      const line = this.#read(true);
      if (line === undefined) return undefined;
      const text = trimStart(withoutBreak(line));
      if (text.startsWith("#")) {
        const comment = trim(text.slice(1));
        if (comment === "") comments = [];
        else comments.push(comment);
      } else if (text !== "") {
        const statement = this.#statement(text, comments, line.endsWith("\r\n"));
        if (statement !== undefined) return statement;
      }
    }
  }

  #read(first: boolean): string | undefined {
    const number = this.#source.number + 1;
    this.lines = { start: first ? number : this.lines.start, end: number };
    const line = this.#source.next();
    if (line === undefined) this.lines.end = Math.max(this.#source.number, this.lines.start);
    return line;
  }

  #statement(firstLine: string, comments: string[], crlf: boolean): Statement | undefined {
    let [part, continued] = splitContinuation(firstLine, this.#escapeToken);
    const parts = [part];
    let length = part.length;
    let emptyContinuation = false;
    while (continued) {
      const line = this.#read(false);
      if (line === undefined) break;
      const text = withoutBreak(line);
      const visible = trimStart(text);
      if (visible === "") emptyContinuation = true;
      else if (!visible.startsWith("#")) {
        [part, continued] = splitContinuation(text, this.#escapeToken);
        parts.push(part);
        length += part.length;
        if (length > MAX_LENGTH) throw syntaxError(`an instruction with more than ${MAX_LENGTH} characters`);
      }
    }
    const text = parts.join("");
    if (trim(text) === "") return undefined;
    const words = splitInstruction(text, this.#escapeToken);
    const heredocs = this.#mayHaveHeredocs(words) ? readHeredocs(text, this.#source, crlf) : [];
    this.lines = { start: this.lines.start, end: this.#source.number };
    return { ...words, text, lines: this.lines, comments, heredocs, emptyContinuation };
  }

  #mayHaveHeredocs({ keyword, rest }: InstructionWords): boolean {
    if (!rest.includes("<<")) return false;
    const name = keyword.toUpperCase();
    if (name === "ONBUILD") return this.#mayHaveHeredocs(splitInstruction(rest, this.#escapeToken));
    return WITH_HEREDOCS.includes(name) && parseStringArray(rest) === undefined;
  }
}

/**
 * Strips a trailing escape character, and returns whether there was one, which means that the next line
 * continues this one.
 */
function splitContinuation(line: string, escapeToken: string): [string, boolean] {
  let end = line.length;
  while (end > 0 && (line[end - 1] === " " || line[end - 1] === "\t")) end--;
  if (end === 0 || line[end - 1] !== escapeToken || line[end - 2] === escapeToken) return [line, false];
  return [line.slice(0, end - 1), true];
}

/** Throws if a statement has U+FFFD, which stands for the invalid bytes of its file. */
export function rejectInvalidBytes({ text, heredocs }: Statement): void {
  const all = [text, ...heredocs.map((heredoc) => heredoc.raw)];
  if (all.some((part) => part.includes("\uFFFD"))) {
    throw syntaxError("the text is not valid UTF-8: save the file as UTF-8");
  }
}
