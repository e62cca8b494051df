import { execFileSync } from "node:child_process";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Timing } from "../../e2e/src/timings.ts";
import { root } from "../../tools/src/root.ts";
import type { Bench } from "./bench.ts";
import { folder } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";

/** The end-to-end tests that record times. `CREEL_BENCH_PART` selects those whose path contains it. */
function timedTests(): string[] {
  const part = process.env.CREEL_BENCH_PART ?? "";
  const files = globSync("e2e/test/**/*.test.ts", { cwd: root }).filter(
    (file) => file.includes(part) && readFileSync(join(root, file), "utf8").includes("/src/timings.ts"),
  );
  if (files.length === 0) throw new Error(`no test that records times has "${part}" in its path`);
  return files;
}

/** How fast Creel detects failures and recovers: the slowest of the times that the tests record when they run alone. */
export const recovery: Bench = {
  peers: [],
  needs: ["docker"],
  rounds: 1,
  async run({ cleanup, rounds }): Promise<Measure[]> {
    const file = join(folder(cleanup), "timings");
    const env = { ...process.env, CREEL_TEST_LONG: "1", CREEL_TEST_TIMINGS: file };
    const node = (...args: string[]): unknown =>
      execFileSync(process.execPath, args, { cwd: root, env, stdio: ["ignore", 2, 2] });
    const tests = timedTests();
    node("tools/test-packages.ts", "--long", ...tests);
    for (let round = 0; round < rounds; round++) node("node_modules/mocha/bin/mocha.js", "--exit", ...tests);
    const lines = readFileSync(file, "utf8").trimEnd().split("\n");
    const timings = lines.map((line): Timing => JSON.parse(line));
    return [...Map.groupBy(timings, ({ what }) => what)].map(([name, samples]) =>
      measure(
        { name, unit: "ms", better: "less" },
        samples.map(({ ms }) => ms),
        undefined,
        { of: "value", atMost: samples[0].goalMs },
        (values) => Math.max(...values),
      ),
    );
  },
};
