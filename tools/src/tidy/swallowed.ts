import type { Source } from "./files.ts";

const PRODUCT =
  /^(api|builder|bus|cli|daemon|dashboard|manager|node-raft-server|shared|worker)\/(?:src|server)\//;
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
/** Here a missing file lets data be removed or overwritten, and `existsSync` takes any error for that. Mirrors are a cache. */
const HANDLES_DATA = /^worker\/src\/(docker|stacks|volumes)\/(?!mirror-keeper)/;
const HIDES_DISK_ERRORS = /\bexistsSync[()]/g;
const RUST_PRODUCT = /^(runtime-native|node-raft-server)\/(?!.*\b(tests?|testing|fuzz|examples)\b).*\.rs$/;
/** Calls whose failure is harmless by their kind, so that the reason is given here, once. */
const RUST_HARMLESS = [
  // a message for somebody who has gone, or a datagram, which the network may lose as well
  String.raw`\.(try_|blocking_)?send(_to)?\(`,
  // a wait that is over either way
  String.raw`\b(timeout|timeout_at|recv_timeout|wait_for|lock)\(`,
  // a thread's panic has been printed
  String.raw`\.join\(\)`,
  // the first value of a `OnceLock` stays
  String.raw`\.set\(`,
].join("|");
const RUST_SWALLOWS = new RegExp(
  String.raw`(\blet _(: [^=]+)? =|^ *_ = (?!.*=>)|\bdrop\((?=.*(\bfs::|\.await\))))(?![^;]*(${RUST_HARMLESS}))|\.ok\(\);(?<!( = |return )[^;]*;)`,
  "gm",
);
/** Tests, and `Drop`, which has nobody to return an error to. */
const RUST_EXEMPT = /^#\[cfg\(test\)\]\n(pub\S* )?mod \w+ \{.*?\n\}|^impl[^\n]* Drop for .*?\n\}/gms;
const STATEMENT_END = /[;{}]$|^$/;

/** Checks that an error is only dropped with a reason: a comment in its statement, or on the line before. */
export function checkSwallowedErrors(files: Source[]): string[] {
  return files.flatMap(({ path, text, lines }) => {
    const isRust = RUST_PRODUCT.test(path);
    if (!isRust && !PRODUCT.test(path)) return [];
    const code = isRust ? text.replace(RUST_EXEMPT, (exempt) => exempt.replace(/.+/g, "")) : text;
    const find = (pattern: RegExp, advice: string): string[] =>
      [...code.matchAll(pattern)]
        .map(({ index }) => code.slice(0, index).split("\n").length)
        .filter((line) => !hasReason(lines, line - 1))
        .map((line) => `${path}:${line}: drops an error: ${advice}say why in a comment above`);
    return [
      ...find(isRust ? RUST_SWALLOWS : SWALLOWS, ""),
      ...(HANDLES_DATA.test(path) ? find(HIDES_DISK_ERRORS, "use pathExists, or ") : []),
    ];
  });
}

function hasReason(lines: string[], at: number): boolean {
  for (let i = at; i >= 0; i--) {
    const line = lines[i]?.trim() ?? "";
    if (/(^|\s)\/\/ /.test(line)) return true;
    // one reason may stand for several `let _` in a row
    if (i < at && STATEMENT_END.test(line) && !line.startsWith("let _ =")) return false;
  }
  return false;
}
