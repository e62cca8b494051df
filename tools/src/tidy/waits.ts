import type { Source } from "./files.ts";

/** A call of `until` or of a wrapper, to the end of its line and through the lines that are indented further. */
const WAIT = /^( *)(?! |\/\/|\/?\*).*?\b(until(?:[A-Z]\w*)?\(.*(?:\n\1 .*|\n(?=\n))*)/gm;
const ASSERTION = /\bassert\w*(\.\w+)?\(/;

function toClosingParenthesis(text: string): string {
  let depth = 0;
  for (const { 0: parenthesis, index } of text.matchAll(/[()]/g)) {
    depth += parenthesis === "(" ? 1 : -1;
    if (depth === 0) return text.slice(0, index);
  }
  return text;
}

/** Checks that no test waits for an assertion with `until` of e2e/src/wait.ts, which fails at the first one. */
export function checkAssertionsInWaits(files: Source[]): string[] {
  return files
    .filter(
      ({ path, text }) =>
        path.startsWith("e2e/") && !path.startsWith("e2e/vm/guest/") && text.includes("until"),
    )
    .flatMap(({ path, text, lines }) =>
      [...text.matchAll(WAIT)].flatMap(({ index, 2: call = "" }) => {
        const first = text.slice(0, index).split("\n").length;
        return toClosingParenthesis(call)
          .split("\n")
          .flatMap((line, i) => (ASSERTION.test(line) ? [first + i] : []))
          .filter((line) => !lines[line - 2]?.trim().startsWith("//"))
          .map(
            (line) =>
              `${path}:${line}: until does not retry an assertion: use eventually, or say above why it must hold at once`,
          );
      }),
    );
}
