// node sim/test/histories/main.ts [--seed N] [--seeds COUNT] [--replay FILE] [--shrink CHECK] [--trace FILE]
import { readFileSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { EXPECTED_FAILURES } from "./examples.ts";
import { generateHistory } from "./generator/generate.ts";
import { formatHistory, parseHistory } from "./history.ts";
import { GUARANTEES } from "./oracle/oracle.ts";
import { runHistory } from "./run.ts";
import { shrink } from "./shrink.ts";

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: process.env.CREEL_TEST_SEED ?? "1" },
    seeds: { type: "string", default: "1" },
    replay: { type: "string" },
    shrink: { type: "string" },
    trace: { type: "string" },
  },
});

const count = Number(values.seeds);
// Stack traces of expected errors would slow down long runs.
if (count > 1) Error.stackTraceLimit = 0;
const isExpected = (check: string): boolean => EXPECTED_FAILURES.some((each) => each.check === check);
const checked = new Map(GUARANTEES.map((guarantee) => [guarantee, 0]));
/** The seeds that fail each check. */
const failures = new Map<string, number[]>();
let failed = 0;
for (let seed = Number(values.seed), end = seed + count; seed < end; seed++) {
  let history = values.replay ? parseHistory(readFileSync(values.replay, "utf8")) : generateHistory(seed);
  if (values.shrink) history = await shrink(history, values.shrink);
  if (count === 1) console.log(formatHistory(history));
  const result = await runHistory(history);
  if (values.trace) writeFileSync(values.trace, `${result.trace.join("\n")}\n`);
  for (const [guarantee, times] of result.checked)
    checked.set(guarantee, (checked.get(guarantee) ?? 0) + times);
  for (const [check, [violation]] of Map.groupBy(result.violations, (each) => each.check)) {
    failures.getOrInsert(check, []).push(seed);
    if (count === 1 || !isExpected(check))
      console.log(
        `# ${values.replay ? "" : `seed ${seed}, `}step ${violation?.steps}: ${check}: ${violation?.detail}`,
      );
  }
  if (result.violations.some(({ check }) => !isExpected(check))) failed++;
}
const passed = count - failed;
if (count > 1) {
  for (const [check, seeds] of [...failures].sort())
    console.log(
      isExpected(check)
        ? `${check} fails as expected in ${seeds.length} histories, first with seed ${seeds[0]}`
        : `${check} fails in ${seeds.length} histories: add --seeds 1 --seed ${seeds[0]} --shrink ${check}`,
    );
  console.log(`checks by guarantee: ${[...checked].map((each) => each.join(": ")).join(", ")}`);
  for (const [guarantee] of [...checked].filter(([, times]) => times === 0)) {
    failed++;
    console.log(`never checked: guarantee ${guarantee}. Use more --seeds`);
  }
  const { user, system } = process.cpuUsage();
  console.log(
    `${passed} passing (${Math.round((user + system) / 1e6)} s of processor time)\n${failed} failing`,
  );
}
process.exit(failed === 0 ? 0 : 1);
