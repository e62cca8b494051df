import { trim } from "@creel/shared/text";
import { parseBoolean } from "../../values/boolean.ts";
import { quote } from "../../values/go-format.ts";
import { syntaxError } from "../error.ts";
import type { CheckOptions } from "../types.ts";

/** Reads the value of `# check=`: `skip=RuleA,RuleB;error=true`. */
export function parseCheckOptions(text: string): CheckOptions {
  const options: CheckOptions = { skip: [], experimental: [], error: false };
  if (text === "") return options;
  for (const part of text.split(";")) {
    const equals = part.indexOf("=");
    const name = trim(part.slice(0, Math.max(equals, 0)));
    const value = trim(part.slice(equals + 1));
    const flag = parseBoolean(value);
    if (name === "skip" || name === "experimental") {
      options[name] = value === "all" ? "all" : value.split(",").map(trim);
    } else if (name === "error" && flag !== undefined) {
      options.error = flag;
    } else {
      throw syntaxError(
        `failed to parse check options: invalid check option ${quote(part)}: use skip=RULE,RULE;error=true`,
      );
    }
  }
  return options;
}

/** The options that a comment above an instruction sets for it; undefined without such a comment. */
export function checkOptionsOf(comments: string[]): CheckOptions | undefined {
  for (const comment of comments) {
    const value = /^check\s*=\s*(\S+)/i.exec(comment)?.[1];
    if (value === undefined) continue;
    try {
      return parseCheckOptions(value);
    } catch {
      // invalid options are treated as an ordinary comment
      return undefined;
    }
  }
  return undefined;
}
