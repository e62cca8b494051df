// Runs checks and tests, each once. The last line is the total. `--unit` and `--long` choose the tier, other words select stages.
// `--list` only prints the stages, and `--reverse` runs mocha's tests last to first. `--main`, `--rest` and `--all`
// choose a part of the quick tier. `--oldest` begins with the long stages that have gone longest without a pass, for `--minutes N`.
import { randomInt } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { availableParallelism, constants } from "node:os";
import { join } from "node:path";
import "./src/servers.ts";
import { failuresIn, uncheckedIn } from "./src/results.ts";
import { root } from "./src/root.ts";
import { whyUnavailable } from "./src/testing/availability.ts";
import { cleanUpAtExit } from "./src/testing/exit.ts";
import { fitsInTime, oldestFirst } from "./src/testing/history.ts";
import { currentCheckout, HISTORY_FILE, Recorder, readHistory } from "./src/testing/history-file.ts";
import { batchesOf, runStage, type StageResult, schedule } from "./src/testing/run.ts";
import { Sandbox } from "./src/testing/sandbox.ts";
import { withoutSkipped } from "./src/testing/skips.ts";
import { minutesOf, type Stage, tierOf } from "./src/testing/stage.ts";
import { stagesFor } from "./src/testing/stages.ts";

const LOGS = "build/test-logs";

const args = process.argv.slice(2);
const tier = tierOf(args);
const history = args.includes("--oldest") ? readHistory() : undefined;
const selected = history ? oldestFirst(stagesFor(args), history, currentCheckout().commit) : stagesFor(args);
if (args.includes("--list")) {
  for (const { area, name } of selected) console.log(`${area.padEnd(17)} ${name}`);
  process.exit(0);
}

/** Setup has checked the machine. */
const noContainers = process.env.CREEL_TEST_NO_CONTAINERS;
const { stages, skipped } = withoutSkipped(selected, whyUnavailable, noContainers);
const sandbox = new Sandbox(tier !== "unit" && !noContainers);
if (stages.some((stage) => stage.root) && process.env.CREEL_KEEP === undefined) cleanUpAtExit();
process.on("exit", () => sandbox.remove());
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
  process.on(signal, () => process.exit(128 + constants.signals[signal]));

process.env.CREEL_TEST_SEED ||= String(tier === "long" ? randomInt(1, 1e9) : 1);
process.env.NODE_COMPILE_CACHE ??= join(root, "node_modules/.creel/compile-cache-tests");
if (tier === "long") process.env.CREEL_TEST_LONG = "1";
if (args.includes("--reverse")) process.env.CREEL_TEST_REVERSE = "1";
delete process.env.CARGO_TARGET_DIR;
const seed = `CREEL_TEST_SEED=${process.env.CREEL_TEST_SEED}`;
/** End-to-end tests wait about half of their time. */
const width = Math.min(8, availableParallelism() + { unit: 0, quick: 2, long: 1 }[tier]);
const results: StageResult[] = [];
const recorder = tier === "long" ? new Recorder() : undefined;
const deadline = performance.now() + minutesOf(args) * 60_000;
let started = 0;

async function runAndReport(stage: Stage): Promise<void> {
  if (!fitsInTime(history?.get(stage.name), (deadline - performance.now()) / 1000, started === 0)) return;
  started++;
  const log = join(root, LOGS, `${stage.name.replaceAll(/\W+/g, "-")}.log`);
  writeFileSync(log, "");
  const result = await runStage(sandbox.wrap(stage), (text) => {
    writeFileSync(log, text, { flag: "a" });
    if (stages.length === 1) process.stdout.write(text);
  });
  results.push(result);
  const mark = result.failed === 0 ? "✓" : "✗";
  const notRecorded = recorder?.record(result);
  const details = `${result.seconds} s${notRecorded ? `; not recorded, as ${notRecorded}` : ""}`;
  console.log(`${mark} [${results.length}/${stages.length}] ${stage.name} (${details})`);
}

mkdirSync(join(root, LOGS), { recursive: true });
console.log(`${seed}; the output of each stage is in ${LOGS}`);
for (const batch of history ? batchesOf(stages) : [stages]) await schedule(batch, width, runAndReport);

for (const { stage, failed, output } of results)
  if (failed > 0) console.log(`\n✗ ${stage.name}\n${failuresIn(output)}`);
console.log(`\n${seed}`);
for (const line of results.flatMap(({ output }) => uncheckedIn(output))) console.log(line);
if (started < stages.length)
  console.log(
    `No time was left for ${stages.length - started} stages. The same command continues, by ${HISTORY_FILE}.`,
  );
const maySkip = !args.includes("--no-skip");
for (const [reason, group] of Map.groupBy(skipped, ({ reason }) => reason))
  console.log(
    `${maySkip ? "Skipped" : "✗ Not run"}, because ${reason}:\n${group.map(({ name }) => `  ${name}`).join("\n")}`,
  );
const total = (key: "passed" | "failed"): number => results.reduce((sum, result) => sum + result[key], 0);
const passed = total("passed");
const failed = total("failed") + (maySkip ? 0 : skipped.length);
if (passed + failed + skipped.length === 0)
  console.log("No test ran. Those tagged [long] run in npm run test:long.");
console.log(
  `${passed} passed, ${failed} failed${maySkip && skipped.length > 0 ? `, ${skipped.length} skipped` : ""}`,
);
process.exitCode = failed === 0 && passed > 0 ? 0 : 1;
