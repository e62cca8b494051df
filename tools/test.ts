// All checks and tests of the checkout, the fast ones first. The last line adds up all runners. `--long`: searches in full
// (more simulated seeds and crash points, both cgroup versions, other projects' tests). `--reverse`: mocha's tests last to first.
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import "./src/seed.cjs";
import "./src/servers.ts";
import { type Count, countTests, failuresIn, timedOutFiles, uncheckedIn } from "./src/results.ts";
import { root } from "./src/root.ts";

const reverse = process.argv.includes("--reverse");
const long = process.argv.includes("--long");

/** Files of e2e/test that take minutes, or try many cases and faults of what a shorter file shows. Only the long run has them. */
const THOROUGH = [
  ...["bad-input", "clouds", "isolation", "machines", "manual", "package"],
  ...["build/delivery", "containers/{drivers,many-containers}", "data/{database,recovery}"],
  ...[
    "faults/{absent-manager,addresses,database,late-node,partial,random,unheard,unseen-crash}",
    "observe/failing-sites",
    "services/requests",
  ],
  "stacks/{data-random,keys,like-compose}",
];
const bin = (name: string) => join(root, "node_modules/.bin", name);
/** `--exit`: what a failed test leaves running would keep the process from ending. */
const mocha = (...globs: string[]) => [
  bin("node"),
  join(root, "node_modules/mocha/bin/mocha.js"),
  "--exit",
  ...["--reporter", join(root, "tools/src/reporter.cjs")],
  ...(reverse ? ["--require", join(root, "tools/src/reverse-order.cjs")] : []),
  ...(long ? [] : THOROUGH.flatMap((name) => ["--ignore", `e2e/test/${name}.test.ts`])),
  ...globs,
];
const native = join(root, "runtime-native");
const raft = join(root, "node-raft-server");

/** Emulates whole machines, on one core, for minutes. */
const VM = "e2e/test/vm.test.ts";
/** Compiles all programs for arm64, and boots their package. */
const ARM64 = "e2e/release/arm64.test.ts";
/** Compiles a suite in Go, then makes hundreds of containers. */
const VALIDATION = "e2e/test/oci/validation.test.ts";
/** Image builds by the tests of BuildKit and buildah, which Go compiles for minutes. */
const BUILD_SUITES = "e2e/test/build/suites/*.test.ts";

/** Counts the requests that fail while dozens of releases are judged at once. */
const RELEASES = "e2e/test/stacks/releases.test.ts";
/** Needs both cores. */
const FIFTY_NODES = "e2e/test/cluster/fifty-nodes.test.ts";

/** Folders of e2e/test with stages of their own. */
const IMAGES = ["images", "build"];
const RUNTIME = ["oci", "security"];
const APPLICATIONS = ["stacks", "routes", "data"];
const OPERATING = ["users", "plugins", "observe"];

/** Of a stage's files that have timed out. Where more do, the cause is not a busy machine. */
const MOST_REPEATED = 4;

interface Stage {
  name: string;
  command: string[];
  cwd?: string;
  isGentle?: boolean;
}

const cargo = (name: string, cwd: string, ...command: string[]): Stage => ({
  name,
  cwd,
  command: ["cargo", ...command],
});
/** The profile of the build (tools/setup.mjs), so that each crate is compiled once for programs and tests. */
const options = [...(long ? ["--release"] : []), "--locked", "--workspace", "-q"];
/** Without examples, which clippy sees, and documentation, which has none. */
const test = ["test", ...options, "--tests", "--no-fail-fast"];
/** A program that creel-net's tests run. */
const tunnel = ["build", ...options, "--example", "tunnel"];
/** Tests with BuildKit's client, which is compiled for them. */
const SESSIONS = ["--test", "session", "--test", "engine", "--", "--ignored"];
const RUNC = ["--test", "shim", "runc_comparison", "--", "--ignored"];
const clippy = ["clippy", ...options, "--all-targets", "--", "-D", "warnings"];

const checks: Stage[] = [
  { name: "tidy", command: [bin("node"), join(root, "tools/src/tidy/main.ts")] },
  { name: "types", command: [bin("tsc"), "-p", root] },
  { name: "types (dashboard)", command: [bin("tsc"), "-p", join(root, "dashboard")] },
  { name: "format and lint", command: [bin("biome"), "ci", "--error-on-warnings", "."] },
  { name: "generated code is fresh", command: [bin("node"), join(root, "tools/generate.ts"), "--check"] },
  { name: "dependencies", command: [bin("node"), join(root, "tools/deny.ts")] },
  cargo("rustfmt", native, "fmt", "--check"),
  cargo("rustfmt (raft)", raft, "fmt", "--check"),
  {
    name: "unit tests",
    command: mocha(
      "{shared,node-raft-server,manager,worker,sim,builder,bus,api,daemon,cli,tools,bench}/test/**/*.test.ts",
    ),
  },
];

const containers = mocha(
  "e2e/test/*/**/*.test.ts",
  ...["cluster", "faults", "services", ...IMAGES, ...RUNTIME, ...APPLICATIONS, ...OPERATING].flatMap(
    (folder) => ["--ignore", `e2e/test/${folder}/**`],
  ),
);

/** With a lower priority, as it keeps a core busy while the other tests mostly wait. */
const gently = (stage: Stage): Stage => ({
  ...stage,
  command: ["nice", "-n", "10", ...stage.command],
  isGentle: true,
});

/**
 * The stages of a lane run one after another, those of different lanes at the same time. Only gentle stages begin before the
 * checks have ended: unit tests get no second try, and labs would take the processor from them.
 */
const lanes: Stage[][] = [
  [
    { name: "end to end: basics", command: mocha("e2e/test/*.test.ts", "--ignore", VM) },
    {
      name: "end to end: clusters",
      command: mocha("e2e/test/{cluster,faults}/**/*.test.ts", "--ignore", FIFTY_NODES),
    },
    ...APPLICATIONS.map((folder) => ({
      name: `end to end: ${folder}`,
      command: mocha(`e2e/test/${folder}/**/*.test.ts`, "--ignore", RELEASES),
    })),
  ],
  [
    { name: "end to end: services", command: mocha("e2e/test/services/**/*.test.ts") },
    { name: "end to end: containers", command: containers },
    { name: "end to end: operating", command: mocha(`e2e/test/{${OPERATING}}/**/*.test.ts`) },
    {
      name: "end to end: images",
      command: mocha(`e2e/test/{${IMAGES}}/**/*.test.ts`, "--ignore", BUILD_SUITES),
    },
    {
      name: "end to end: runtime",
      command: mocha(`e2e/test/{${RUNTIME}}/**/*.test.ts`, "--ignore", VALIDATION),
    },
  ],
  [
    gently(cargo("compile cargo tests (raft)", raft, ...test, "--no-run")),
    gently(cargo("compile a program for cargo tests", native, ...tunnel)),
    gently(cargo("compile cargo tests", native, ...test, "--no-run")),
    gently(cargo("clippy (raft)", raft, ...clippy)),
    gently(cargo("clippy", native, ...clippy)),
    ...(long
      ? [
          { name: "systemd and cgroup v2, in a VM", command: mocha(VM) },
          gently({ name: "arm64, in a VM", command: mocha(ARM64) }),
          { name: "OCI validation", command: mocha(VALIDATION) },
          { name: "build suites of BuildKit and buildah", command: mocha(BUILD_SUITES) },
        ]
      : []),
    cargo("cargo test (raft)", raft, ...test),
    cargo("cargo test", native, ...test),
    ...(long
      ? [cargo("build sessions with BuildKit's client", native, "test", ...options, ...SESSIONS)]
      : []),
    cargo("a container beside runc's", native, "test", ...options, ...RUNC),
    gently({
      name: "simulation",
      command: [bin("node"), join(root, "sim/src/main.ts"), "--seeds", long ? "200" : "15"],
    }),
    gently({
      name: "simulation of releases",
      command: [bin("node"), join(root, "sim/src/main.ts"), "--releases", "--seeds", long ? "100" : "6"],
    }),
  ],
];

/** After the lanes, as what they measure depends on having the processor. */
const alone: Stage[] = [
  { name: "end to end: releases", command: mocha(RELEASES) },
  ...(long ? [{ name: "end to end: fifty nodes", command: mocha(FIFTY_NODES) }] : []),
];

interface Result extends Count {
  output: string;
}

/** Runs a stage; its output as it comes, or with `later` at its end. */
function run(stage: Stage, later: boolean): Promise<Result> {
  return new Promise((resolve) => {
    const started = Date.now();
    if (!later) console.log(`\n▶ ${stage.name}`);
    const env: NodeJS.ProcessEnv = { ...process.env, ...(long && { CREEL_TEST_LONG: "1" }) };
    if (reverse) env.CREEL_TEST_REVERSE = "1";
    delete env.CARGO_TARGET_DIR;
    const [program, ...args] = stage.command;
    const child = spawn(program!, args, { cwd: stage.cwd ?? root, env, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    const show = (chunk: Buffer | string) => {
      output += chunk;
      if (!later) process.stdout.write(chunk);
    };
    child.stdout.on("data", show);
    child.stderr.on("data", show);
    child.on("error", (error) => show(`${error.message}\n`));
    child.on("close", (code) => {
      const count = countTests(output) ?? { passed: code === 0 ? 1 : 0, failed: 0 };
      if (code !== 0 && count.failed === 0) count.failed = 1;
      if (later && count.failed > 0) console.log(`\n▶ ${stage.name}\n${output}`);
      const took = Math.round((Date.now() - started) / 1000);
      console.log(`${count.failed === 0 ? "✓" : "✗"} ${stage.name} (${took} s)`);
      resolve({ ...count, output });
    });
  });
}

const only = process.argv.slice(2).filter((word) => !word.startsWith("--"));
const total: Count = { passed: 0, failed: 0 };
const unchecked: string[] = [];
const failed: { stage: Stage; result: Result }[] = [];

const asked = (stage: Stage) => only.length === 0 || only.some((word) => stage.name.includes(word));

const left = lanes.map((lane) => lane.filter(asked)).filter((lane) => lane.length > 0);

/** The next stage of a lane; at its end, the last one of the lane that has the most left. */
function next(lane: Stage[]): Stage | undefined {
  return lane.shift() ?? left.reduce((most, each) => (each.length > most.length ? each : most), []).pop();
}

/** Runs stages until there are no more. */
async function runStages(take: () => Stage | undefined, later: boolean): Promise<void> {
  for (let stage = take(); stage !== undefined; stage = take()) {
    const result = await run(stage, later);
    total.passed += result.passed;
    total.failed += result.failed;
    unchecked.push(...uncheckedIn(result.output));
    if (result.failed > 0) failed.push({ stage, result });
  }
}

const [first, last] = [checks.filter(asked), alone.filter(asked)];
const checked = runStages(() => first.shift(), false);

async function runLane(lane: Stage[], later: boolean): Promise<void> {
  await runStages(() => (lane[0]?.isGentle ? lane.shift() : undefined), later);
  await checked;
  await runStages(() => next(lane), later);
}

await Promise.all([checked, ...left.map((lane, index) => runLane(lane, index > 0))]);
await runStages(() => last.shift(), false);
for (const { stage, result } of failed) console.log(`\n✗ ${stage.name}\n${failuresIn(result.output)}`);

// The lanes compete for the processor, so a time-out may be the machine's fault.
const repeated: string[] = [];
for (const { result } of failed) {
  const files = timedOutFiles(result.output, (file) => readFileSync(file, "utf8"));
  if (files.length === 0 || files.length > MOST_REPEATED) continue;
  const names = files.map((file) => relative(root, file));
  const second = await run({ name: `again, alone: ${names.join(", ")}`, command: mocha(...files) }, false);
  if (second.failed > 0) continue;
  total.failed -= result.failed;
  total.passed += result.failed;
  repeated.push(...names);
}
console.log(`\nCREEL_TEST_SEED=${process.env.CREEL_TEST_SEED}`);
for (const name of repeated) console.log(`timed out, and passed only in its second try: ${name}`);
for (const line of unchecked) console.log(line);
console.log(`${total.passed} passed, ${total.failed} failed`);
process.exit(total.failed === 0 && total.passed > 0 ? 0 : 1);
