import type { Source } from "./files.ts";

const PRODUCT = /^(api|builder|bus|cli|daemon|dashboard|manager|node-raft-server|shared|worker)\/src\//;
const VALUE = String.raw`(\{\}|\[\]|"[^"\n]*"|-?\d+|void 0|[A-Za-z_.]+|\(\{[^()]*\}\)|new (Map|Set)(<.*>)?\(\))( as [^()\n]+)?`;
/** A function that ignores the error and only returns a value, and the end of the call. */
const CONSTANT = String.raw`(async )?\((_\w*)?\) => (${VALUE}|\{\s*return( ${VALUE})?;\s*\}),?\s*\)`;
const SWALLOWS = new RegExp(
  [
    String.raw`\.catch\(\s*${CONSTANT}`,
    // the second argument of `then`, as the formatter writes it
    String.raw`\.then\([\w.]+, ${CONSTANT}`,
    String.raw`\.then\(\n(?<indent> +)(?=\S)(?:(?!//).*\n\k<indent>)+?${CONSTANT}`,
    // a `catch` that does not look at the error, and neither begins with a comment nor reports a failure
    String.raw`\bcatch (\(_\w*\) )?\{(?!\s*(//|throw |\w+\.fail\())`,
  ].join("|"),
  "gm",
);
const STATEMENT_END = /[;{}]$|^$/;

/** Checks that an error is only dropped with a reason: a comment in its statement, or on the line before. */
export function checkSwallowedErrors(files: Source[]): string[] {
  return files
    .filter(({ path }) => PRODUCT.test(path))
    .flatMap(({ path, text, lines }) =>
      [...text.matchAll(SWALLOWS)].flatMap(({ index }) => {
        const line = text.slice(0, index).split("\n").length;
        return hasReason(lines, line - 1)
          ? []
          : `${path}:${line}: drops an error: say why in a comment above`;
      }),
    );
}

function hasReason(lines: string[], at: number): boolean {
  for (let i = at; i >= 0; i--) {
    const line = lines[i]?.trim() ?? "";
    if (/(^|\s)\/\/ /.test(line)) return true;
    if (i < at && STATEMENT_END.test(line)) return false;
  }
  return false;
}
