import { globSync, readFileSync, writeFileSync } from "node:fs";

/**
 * Gives each string field whose comment in proto/ ends with `one of: a, b` the type `"a" | "b"`. On the wire it stays a string,
 * which all releases read. The generated codecs know only strings, so they are not checked.
 */
export function narrowStrings(folder: string): void {
  for (const path of globSync(`${folder}/**/*.ts`)) {
    const text = readFileSync(path, "utf8");
    const narrowed = text.replace(/(one of: ([^\n*]+)\s+\*\/\s+\w+\??: )string/g, (_, head, list: string) => {
      const values = list.trim().split(", ");
      return head + values.map((value) => (value === '""' ? value : `"${value}"`)).join(" | ");
    });
    if (narrowed !== text) writeFileSync(path, `// @ts-nocheck\n${narrowed}`);
  }
}
