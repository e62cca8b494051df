import { isSpace } from "@creel/shared/text";
import { syntaxError } from "../error.ts";
import { removePrefix, removeSuffix, replacePattern } from "./pattern.ts";

/** The value of a variable; undefined if it is not set. */
export type Variables = (name: string) => string | undefined;

/** How {@link processWord} treats a text. */
export interface WordOptions {
  variables: Variables;
  /** The escape character: `\`, or a backtick. */
  escapeToken: string;
  /**
   * `remove`: quotes are interpreted and removed; `keep`: interpreted and preserved; `ignore`: treated as
   * ordinary characters.
   */
  quotes: "remove" | "keep" | "ignore";
  /** Preserves escape characters in the result. */
  keepEscapes?: boolean;
  /** Leaves unset variables unexpanded. */
  keepUnset?: boolean;
  /** Longer results are rejected. */
  maxLength: number;
}

/** A part of the result. Spaces in parts that are not `quoted` separate words. */
interface Piece {
  text: string;
  quoted: boolean;
}

const MAX_DEPTH = 100;
const PLAIN = /[^$<'"\\`}/]*/y;
const NAME = /[\p{L}\p{Nd}_]*/uy;
const DIGITS = /\p{Nd}+/uy;
/** https://pubs.opengroup.org/onlinepubs/9799919799/utilities/V3_chap02.html#tag_19_05_02: never set in a Dockerfile. */
const SPECIAL = "@*#?-$!0";

/** Reads a text as a shell does: quotes, escapes and variables. */
class Lexer {
  readonly #text: string;
  readonly #options: WordOptions;
  #at = 0;
  #depth = 0;
  #length = 0;
  #keepEscapes: boolean;

  constructor(text: string, options: WordOptions) {
    this.#text = text;
    this.#options = options;
    this.#keepEscapes = options.keepEscapes ?? false;
  }

  /** Reads up to `stop`, or to the end. */
  read(stop?: string, keepEscapes = this.#keepEscapes): Piece[] {
    if (++this.#depth > MAX_DEPTH)
      throw syntaxError(`variables are nested more than ${MAX_DEPTH} levels deep`);
    const before = this.#keepEscapes;
    this.#keepEscapes = keepEscapes;
    const pieces: Piece[] = [];
    const add = (text: string, quoted: boolean) => {
      this.#length += text.length;
      this.#checkLength(this.#length);
      pieces.push({ text, quoted });
    };
    const { escapeToken, quotes } = this.#options;
    for (;;) {
      const from = this.#at;
      let char = this.#skipPlain();
      for (; char !== undefined && !this.#isSpecial(char, stop); char = this.#skipPlain()) this.#at++;
      if (this.#at > from) add(this.#text.slice(from, this.#at), false);
      if (char === undefined) {
        if (stop !== undefined) {
          throw syntaxError(`syntax error: missing '${stop}'${stop === "}" ? "" : " in ${}"}`);
        }
        break;
      }
      if (char === stop) {
        this.#at++;
        break;
      }
      if (char === "$") add(this.#variable(), false);
      else if (char === "'" && quotes !== "ignore") add(this.#singleQuoted(), true);
      else if (char === '"' && quotes !== "ignore") add(this.#doubleQuoted(), true);
      else if (char === "<") add(this.#angle(), true);
      else {
        this.#at++;
        if (this.#keepEscapes) add(escapeToken, true);
        const escaped = this.#take();
        if (escaped !== undefined) add(escaped, true);
      }
    }
    this.#keepEscapes = before;
    this.#depth--;
    return pieces;
  }

  #checkLength(length: number): void {
    const { maxLength } = this.#options;
    if (length > maxLength) {
      throw syntaxError(`with its variables replaced, the text has more than ${maxLength} characters`);
    }
  }

  /** Goes to the next character that may be special, and returns it. */
  #skipPlain(): string | undefined {
    PLAIN.lastIndex = this.#at;
    PLAIN.test(this.#text);
    this.#at = PLAIN.lastIndex;
    return this.#text[this.#at];
  }

  #isSpecial(char: string, stop: string | undefined): boolean {
    switch (char) {
      case "$":
      case "<":
        return true;
      case "'":
      case '"':
        return this.#options.quotes !== "ignore" || char === stop;
      default:
        return char === stop || char === this.#options.escapeToken;
    }
  }

  /** Consumes and returns the next character. */
  #take(): string | undefined {
    const code = this.#text.codePointAt(this.#at);
    if (code === undefined) return undefined;
    const char = String.fromCodePoint(code);
    this.#at += char.length;
    return char;
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const match = pattern.exec(this.#text)?.[0] ?? "";
    this.#at += match.length;
    return match;
  }

  /** `<<` with the spaces after it, which do not end a here-document's word. */
  #angle(): string {
    return this.#match(/<(?:<[\t\r ]*)?/y);
  }

  #singleQuoted(): string {
    const end = this.#text.indexOf("'", this.#at + 1);
    if (end < 0) throw syntaxError("unexpected end of statement while looking for matching single-quote");
    const inner = this.#text.slice(this.#at + 1, end);
    this.#at = end + 1;
    return this.#options.quotes === "keep" ? `'${inner}'` : inner;
  }

  #doubleQuoted(): string {
    const { escapeToken, quotes } = this.#options;
    const mark = quotes === "keep" ? '"' : "";
    let result = mark;
    this.#at++;
    for (;;) {
      const char = this.#text[this.#at];
      if (char === undefined) {
        throw syntaxError("unexpected end of statement while looking for matching double-quote");
      }
      if (char === "$") {
        result += this.#variable();
        this.#checkLength(result.length);
        continue;
      }
      this.#at++;
      if (char === '"') return result + mark;
      if (char !== escapeToken) {
        result += char;
        continue;
      }
      if (this.#keepEscapes) result += escapeToken;
      // before any other character, the escape character is literal
      const next = this.#text[this.#at];
      if (next === '"' || next === "$" || next === escapeToken) {
        result += next;
        this.#at++;
      } else if (next !== undefined) result += escapeToken;
    }
  }

  #name(): string {
    const digits = this.#match(DIGITS);
    if (digits !== "") return digits;
    const char = this.#text[this.#at];
    if (char === undefined || !SPECIAL.includes(char)) return this.#match(NAME);
    this.#at++;
    return char;
  }

  /** `$name` or `${…}`. */
  #variable(): string {
    this.#at++;
    if (this.#text[this.#at] !== "{") {
      const name = this.#name();
      if (name === "") return "$";
      return this.#options.variables(name) ?? (this.#options.keepUnset ? `$${name}` : "");
    }
    this.#at++;
    const first = this.#text[this.#at];
    if (first === undefined) throw syntaxError("syntax error: missing '}'");
    if ("{}:".includes(first)) throw syntaxError("syntax error: bad substitution");
    const name = this.#name();
    let operator = this.#take();
    if (operator === "}") {
      return this.#options.variables(name) ?? (this.#options.keepUnset ? `\${${name}}` : "");
    }
    if (operator === "/") return this.#replace(name);
    const colon = operator === ":";
    if (colon) operator = this.#take();
    if (operator === undefined) throw syntaxError("syntax error: missing '}'");
    const written = (colon ? ":" : "") + operator;
    const pattern = operator === "#" || operator === "%";
    if (!(colon || "+-?#%".includes(operator)) || (colon && pattern)) {
      throw syntaxError(`unsupported modifier (${written}) in substitution`);
    }
    const word = textOf(this.read("}", pattern));
    const value = this.#options.variables(name);
    if (value === undefined && this.#options.keepUnset) return `\${${name}${written}${word}}`;
    const missing = value === undefined || (colon && value === "");
    switch (operator) {
      case "-":
        return missing ? word : value;
      case "+":
        return missing ? "" : word;
      case "?":
        if (!missing) return value;
        throw syntaxError(
          `${name}: ${word || `is not allowed to be ${value === undefined ? "unset" : "empty"}`}`,
        );
      case "#":
      case "%": {
        const longest = word.startsWith(operator);
        const remove = operator === "#" ? removePrefix : removeSuffix;
        return remove(value ?? "", longest ? word.slice(1) : word, longest);
      }
      default:
        throw syntaxError(`unsupported modifier (${written}) in substitution`);
    }
  }

  /** `${name/pattern/replacement}` from the first slash on. */
  #replace(name: string): string {
    const all = this.#text[this.#at] === "/";
    if (all) this.#at++;
    const pattern = textOf(this.read("/", true));
    const replacement = textOf(this.read("}", true));
    const value = this.#options.variables(name);
    if (value === undefined && this.#options.keepUnset)
      return `\${${name}/${all ? "/" : ""}${pattern}/${replacement}}`;
    return replacePattern(value ?? "", pattern, replacement, all);
  }
}

function textOf(pieces: Piece[]): string {
  return pieces.map((piece) => piece.text).join("");
}

/** Processes a text as one word, preserving spaces. */
export function processWord(text: string, options: WordOptions): string {
  return textOf(new Lexer(text, options).read());
}

/** Processes a text and splits it at spaces that are neither quoted nor escaped. Empty words are dropped. */
export function processWords(text: string, options: WordOptions): string[] {
  const words: string[] = [];
  let word = "";
  for (const piece of new Lexer(text, options).read()) {
    if (piece.quoted) {
      word += piece.text;
      continue;
    }
    for (const char of piece.text) {
      if (!isSpace(char)) word += char;
      else if (word !== "") {
        words.push(word);
        word = "";
      }
    }
  }
  if (word !== "") words.push(word);
  return words;
}
