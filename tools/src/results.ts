// What the output of mocha and cargo says of the tests that ran.

export interface Count {
  passed: number;
  failed: number;
}

/** Passed and failed tests by a runner's own closing lines; undefined where it has none. */
export function countTests(output: string): Count | undefined {
  const sum = (pattern: RegExp) =>
    [...output.matchAll(pattern)].reduce((total, match) => total + Number(match[1]), 0);
  const passed = sum(/^\s*(\d+) passing/gm) + sum(/^test result: \w+\. (\d+) passed/gm);
  const failed = sum(/^\s*(\d+) failing/gm) + sum(/^test result: \w+\. \d+ passed; (\d+) failed/gm);
  return passed + failed > 0 ? { passed, failed } : undefined;
}

/** Begins the line in which a stage says what it could not check. The summary repeats those. */
export const NOT_CHECKED = "not checked: ";

export const uncheckedIn = (output: string): string[] =>
  output.split("\n").filter((line) => line.startsWith(NOT_CHECKED));

/** What a runner's output says of its failures: mocha's and cargo's list of them, else the last lines. */
export function failuresIn(output: string): string {
  const list = output.search(/^\s*\d+ failing$|^failures:$/m);
  return output.slice(list < 0 ? -2_000 : list).trim();
}
