// npm run sim -- --seed N [--seeds COUNT] [--minutes M] [--releases | --failover | --snapshots] [--trace FILE]
import { writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Coverage } from "./coverage.ts";
import { type SimulationResult, simulate } from "./run.ts";

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: process.env.CREEL_TEST_SEED ?? "1" },
    seeds: { type: "string", default: "1" },
    minutes: { type: "string", default: "5" },
    releases: { type: "boolean", default: false },
    failover: { type: "boolean", default: false },
    snapshots: { type: "boolean", default: false },
    trace: { type: "string" },
  },
});

function write(result: SimulationResult): string {
  const path = values.trace ?? join(tmpdir(), `creel-sim-${result.seed}.trace`);
  writeFileSync(path, `${result.trace.join("\n")}\n`);
  return path;
}

// Stack traces of expected errors would slow down long runs.
if (values.seeds !== "1") Error.stackTraceLimit = 0;

const first = Number(values.seed);
const minutes = Number(values.minutes);
let failed = 0;
let passed = 0;
const workload = (["failover", "releases", "snapshots"] as const).find((name) => values[name]) ?? "commands";
const coverage = new Coverage();
const start = Date.now();
for (let seed = first; seed < first + Number(values.seeds); seed++) {
  const result = await simulate(seed, minutes, workload);
  coverage.add(result.coverage);
  const { failure, events, entries, acknowledged, digest } = result;
  if (failure === undefined) passed++;
  else {
    failed++;
    console.log(`seed ${seed}: ${failure}\n  trace: ${write(result)}`);
  }
  if (values.seeds === "1") {
    if (values.trace && failure === undefined) write(result);
    console.log(`seed ${seed}: ${events} events, ${entries} entries, ${acknowledged} commands acknowledged`);
    console.log(`trace ${digest}`);
  }
}
console.log(coverage.summary(workload));
const missing = coverage.missing(workload);
if (missing.length > 0) {
  failed++;
  console.log(`never reached: ${missing.join(", ")}. Use more --seeds or --minutes`);
}
const { user, system } = process.cpuUsage();
const seconds = (ms: number) => `${Math.round(ms / 1000)} s`;
const took = `${seconds(Date.now() - start)}, ${seconds((user + system) / 1000)} of processor time`;
console.log(`${passed} passing (${took})\n${failed} failing`);
process.exit(failed === 0 ? 0 : 1);
