// Finds the name within the value of an argument or option.
import { isAbsolute } from "node:path";
import { parseMount } from "../options/mounts.ts";
import type { Syntax } from "./arguments.ts";

const SOURCE = /(?<=(?:^|,)"?(?:source|src)=)[^,"]*/gi;
const WHOLE = /^.+$/gs;

/** Replaces the name inside a value with the result of `resolve`. */
export async function withName(
  text: string,
  syntax: Syntax,
  resolve: (name: string) => Promise<string>,
): Promise<string> {
  const replace = async (value: string, pattern: RegExp): Promise<string> => {
    // If a field is repeated, the last one wins.
    const name = value.match(pattern)?.at(-1);
    if (!name) return value;
    const full = await resolve(name);
    return value.replace(pattern, () => full);
  };
  switch (syntax) {
    case "plain":
      return await replace(text, WHOLE);
    case "assignment":
      return await replace(text, /^[^=:]+/g);
    case "path":
      return text.startsWith(".") || isAbsolute(text) ? text : await replace(text, /^[^:]+(?=:)/g);
    case "mount":
      return parseMount(text).Type === "volume" ? await replace(text, SOURCE) : text;
    case "attachment":
      if (/^(host|bridge|none|default)$/.test(text)) return text;
      return await replace(text, text.includes("=") ? /(?<=(?:^|,)name=)[^,]*/gi : WHOLE);
    case "reference": {
      // the file in the container keeps the short name
      const fields = text.includes("=") ? text : `source=${text}`;
      return await replace(`target=${fields.match(SOURCE)?.at(-1) ?? ""},${fields}`, SOURCE);
    }
  }
}
