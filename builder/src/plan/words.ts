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

  /** One word, without its quotes. */
  expand(word: string, variables: Lookup): string {
    return expand(word, variables, this.#escape);
  }

  /** One word, which is split at the spaces that unquoted variables bring. */
  expandWords(word: string, variables: Lookup): string[] {
    return expandWords(word, variables, this.#escape);
  }

  /** The content of a here-document, whose quotes stay. */
  expandText(text: string, variables: Lookup): string {
    return expandHeredoc(text, variables);
  }

  /** Replaces the variables of a command that are set, for its name. Everything else stays for the shell. */
  expandKnown(text: string, variables: Lookup): string {
    const options = { quotes: "keep", keepEscapes: true, keepUnset: true, maxLength: MAX_NAME } as const;
    try {
      return processWord(text, { ...options, variables, escapeToken: this.#escape });
    } catch {
      // the shell knows more syntax, and only the name is affected
      return text;
    }
  }
}
