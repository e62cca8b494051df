import { isCreelError } from "@creel/shared/errors";
import { quote } from "../values/go-format.ts";
import { syntaxError } from "./error.ts";
import { processWord, processWords, type Variables, type WordOptions } from "./variables/lexer.ts";

export type { Variables } from "./variables/lexer.ts";

/** Far more than the kernel accepts as an argument or a variable (128 KiB). */
const MAX_WORD = 1024 ** 2;
const MAX_HEREDOC = 16 * 1024 ** 2;

/**
 * Replaces variables in a word of an instruction, and removes quotes and escapes. Throws a CreelError `dockerfile_invalid`,
 * to which `locate` adds the lines.
 */
export function expand(word: string, variables: Variables, escapeToken = "\\"): string {
  return explained(word, () =>
    processWord(word, { variables, escapeToken, quotes: "remove", maxLength: MAX_WORD }),
  );
}

/**
 * Like {@link expand}, but splits the result at unquoted spaces, including those in the values of variables.
 */
export function expandWords(word: string, variables: Variables, escapeToken = "\\"): string[] {
  return explained(word, () =>
    processWords(word, { variables, escapeToken, quotes: "remove", maxLength: MAX_WORD }),
  );
}

/** Replaces variables in the content of a here-document of COPY or ADD. Quotes stay; the escape character is always `\`. */
export function expandHeredoc(content: string, variables: Variables): string {
  const options: WordOptions = { variables, escapeToken: "\\", quotes: "ignore", maxLength: MAX_HEREDOC };
  return explained(content, () => processWord(content, options));
}

/** The variables that an expansion looked up. */
export interface VariableUse {
  /** Pass this to {@link expand} in place of the variables. */
  variables: Variables;
  defined: Set<string>;
  undefined: Set<string>;
}

/** Records which variables are used, for the build check UndefinedVar. */
export function recordUse(variables: Variables): VariableUse {
  const use: VariableUse = {
    variables(name) {
      const value = variables(name);
      use[value === undefined ? "undefined" : "defined"].add(name);
      return value;
    },
    defined: new Set(),
    undefined: new Set(),
  };
  return use;
}

const MAX_QUOTED = 200;

/** Runs `process`, and adds the text to its errors. */
function explained<Result>(text: string, process: () => Result): Result {
  try {
    return process();
  } catch (error) {
    if (!isCreelError(error, "dockerfile_invalid")) throw error;
    const shown = text.length > MAX_QUOTED ? `${text.slice(0, MAX_QUOTED)}…` : text;
    throw syntaxError(`failed to process ${quote(shown)}: ${error.message}`);
  }
}
