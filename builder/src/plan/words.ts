import { processWord } from "../parse/variables/lexer.ts";
import { expand, expandHeredoc, expandWords } from "../parse/variables.ts";

const MAX_NAME = 1024 ** 2;

/** Finds the value of a variable; undefined if it is not set. */
export type Lookup = (name: string) => string | undefined;

/** Expands the variables of a Dockerfile with its escape character. */
export class Words {
  readonly #escape: string;

  constructor(escapeToken: string) {
    this.#escape = escapeToken;
  }

  /** Expands one word and removes its quotes. */
  expand(word: string, variables: Lookup): string {
    return expand(word, variables, this.#escape);
  }

  /** Expands one word, and splits it at spaces in the values of unquoted variables. */
  expandWords(word: string, variables: Lookup): string[] {
    return expandWords(word, variables, this.#escape);
  }

  /** Expands the content of a here-document, preserving quotes. */
  expandText(text: string, variables: Lookup): string {
    return expandHeredoc(text, variables);
  }

  /**
   * Expands only the variables that are set, for a step's display name. Everything else is left for the
   * shell.
   */
  expandKnown(text: string, variables: Lookup): string {
    const options = { quotes: "keep", keepEscapes: true, keepUnset: true, maxLength: MAX_NAME } as const;
    try {
      return processWord(text, { ...options, variables, escapeToken: this.#escape });
    } catch {
      // the shell supports more syntax, and only the display name is affected
      return text;
    }
  }
}
