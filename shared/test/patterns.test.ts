import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";

const ROOT = join(import.meta.dirname, "../..");
const LITERAL =
  /(?<=(?:[=(,:!&|?[]|return|^)\s{0,12})\/(?![*/])((?:\\.|\[(?:\\.|[^\]\\])*\]|[^/\\\n[])+)\/([a-z]*)/gm;
const LENGTH = 30_000;
/** A linear pattern takes a hundredth of this, a quadratic one ten times as long. */
const MAX_MS = 30;

/** Long inputs built from the pattern's own characters and words, to provoke backtracking. */
function* textsFor(source: string): Generator<string> {
  const plain = source
    .replace(/\\[a-zA-Z]|\(\?[:=!]|\{[\d,]+\}/g, "")
    .replace(/(?<!\\)[()[\]*+?^$|]|\\/g, "");
  const characters = [...new Set(["a", "A", "0", " ", "\n", ...plain.replace(/\w/g, "")])];
  const words = [
    ...new Set(
      source
        .replace(/\\[a-zA-Z]/g, " ")
        .replaceAll("\\", "")
        .match(/[^\s()[\]*+?^$|]{2,}/g),
    ),
  ];
  const units = [...characters, ...words, ...characters.flatMap((each) => [`a${each}`, `0${each}`])];
  for (const start of ["", ...characters, ...words.slice(0, 3)])
    for (const unit of units) yield `${start}${unit.repeat(LENGTH / unit.length)}\u2028!`;
}

function isSlow(pattern: RegExp, text: string): boolean {
  const run = () => {
    const before = process.threadCpuUsage();
    pattern.lastIndex = 0;
    pattern.test(text);
    return process.threadCpuUsage(before).user / 1000 > MAX_MS;
  };
  return run() && run();
}

(process.env.CREEL_TEST_LONG ? describe : describe.skip)("the regular expressions of creeld", function () {
  this.timeout(1_200_000);

  it("run in linear time", () => {
    const slow: string[] = [];
    let count = 0;
    for (const path of globSync("{api,builder,bus,daemon,manager,shared,worker}/src/**/*.ts", {
      cwd: ROOT,
    })) {
      if (path.includes("/gen/")) continue;
      const code = readFileSync(join(ROOT, path), "utf8").replace(/^\s*(?:\/\/|\/?\*).*$/gm, "");
      for (const [literal, source = "", flags] of code.matchAll(LITERAL)) {
        // a pattern without repetition cannot backtrack
        if (!/[*+]|,\}/.test(source)) continue;
        let pattern: RegExp;
        try {
          pattern = new RegExp(source, flags);
        } catch {
          continue;
        }
        count++;
        let last = "";
        const search = () =>
          textsFor(source).some((text) => {
            last = text;
            return isSlow(pattern, text);
          });
        try {
          if (!runInNewContext("search()", { search }, { timeout: 30_000 })) continue;
        } catch {
          // the match timed out
        }
        slow.push(`${path}: ${literal} on ${JSON.stringify(last.slice(0, 12))}…`);
      }
    }
    assert.ok(count > 50, `only ${count} patterns were found`);
    assert.deepEqual(slow, []);
  });
});
