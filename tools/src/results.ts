// Parses test results from the output of mocha and cargo.

export interface Count {
  passed: number;
  failed: number;
}

/** The numbers of passed and failed tests from the runner's summary lines; undefined if there are none. */
export function countTests(output: string): Count | undefined {
  const sum = (pattern: RegExp) =>
    [...output.matchAll(pattern)].reduce((total, match) => total + Number(match[1]), 0);
  const passed = sum(/^\s*(\d+) passing/gm) + sum(/^test result: \w+\. (\d+) passed/gm);
  const failed = sum(/^\s*(\d+) failing/gm) + sum(/^test result: \w+\. \d+ passed; (\d+) failed/gm);
  return passed + failed > 0 ? { passed, failed } : undefined;
}

/** The prefix of lines in which a stage reports what it could not check. The summary repeats them. */
export const NOT_CHECKED = "not checked: ";

export const uncheckedIn = (output: string): string[] =>
  output.split("\n").filter((line) => line.startsWith(NOT_CHECKED));

/** The failure list in mocha's or cargo's output, or else the last lines. */
export function failuresIn(output: string): string {
  const list = output.search(/^\s*\d+ failing$|^failures:$/m);
  return output.slice(list < 0 ? -2_000 : list).trim();
}
