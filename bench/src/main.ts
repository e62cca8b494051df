import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Argument, Command } from "commander";
import { upTo } from "../../tools/src/count-option.ts";
import { root } from "../../tools/src/root.ts";
import type { Bench } from "./bench.ts";
import { withCleanup } from "./cleanup.ts";
import { machine } from "./machine.ts";
import { table } from "./measure.ts";
import { install, missing, missingSentence } from "./peers.ts";
import { disturbanceNote, disturbedSamples } from "./steal-time.ts";

const BENCHES: Record<string, () => Promise<Bench>> = {
  start: async () => (await import("./start/bench.ts")).start,
  scale: async () => (await import("./scale/bench.ts")).scale,
  surge: async () => (await import("./surge.ts")).surge,
  "surge-cpu": async () => (await import("./surge.ts")).surgeByProcessor,
  network: async () => (await import("./network/bench.ts")).network,
  http: async () => (await import("./http/bench.ts")).http,
  density: async () => (await import("./density/bench.ts")).density,
  pull: async () => (await import("./pull/bench.ts")).pull,
  build: async () => (await import("./build/bench.ts")).build,
  deploy: async () => (await import("./deploy.ts")).deploy,
  remote: async () => (await import("./remote.ts")).remote,
  footprint: async () => (await import("./footprint.ts")).footprint,
  share: async () => (await import("./share.ts")).share,
  move: async () => (await import("./move.ts")).move,
  standby: async () => (await import("./standby.ts")).standby,
  migration: async () => (await import("./migration.ts")).migration,
  backup: async () => (await import("./backup.ts")).backup,
  recovery: async () => (await import("./recovery.ts")).recovery,
  api: async () => (await import("./api.ts")).api,
  everyday: async () => (await import("./everyday/bench.ts")).everyday,
  idle: async () => (await import("./idle.ts")).idle,
  upload: async () => (await import("./http/upload.ts")).upload,
  wake: async () => (await import("./wake.ts")).wake,
  sleepers: async () => (await import("./wake.ts")).sleepers,
  dashboard: async () => (await import("./dashboard/bench.ts")).dashboard,
  growth: async () => (await import("./growth/bench.ts")).growth,
  logs: async () => (await import("./logs.ts")).logs,
  nodes: async () => (await import("./nodes/bench.ts")).nodes,
  raft: async () => (await import("./raft/bench.ts")).raft,
};

/** Exit status if nothing was measured; 1 means that a goal is not met. */
const FAILED = 2;

interface Options {
  check?: boolean;
  installPeers?: boolean;
  rounds?: number;
}

async function main(names: string[], options: Options): Promise<void> {
  if (process.getuid?.() !== 0) throw new Error("a bench needs root, as its hosts are namespaces");
  for (const name of new Set(names)) await runOne(name, options);
}

async function runOne(name: string, options: Options): Promise<void> {
  const bench = await BENCHES[name]!();
  if (options.installPeers) install([...bench.needs, ...bench.peers]);
  const absent = missing(bench.peers);
  if (absent.length > 0) console.error(missingSentence(absent));
  const needed = missing(bench.needs);
  if (needed.length > 0)
    throw new Error(`bench ${name} needs ${needed.join(", ")}: install them, or use --install-peers`);
  const on = machine();
  if (on.load > on.cores)
    console.error(
      `this machine is busy (load ${on.load.toFixed(1)} on ${on.cores} cores): the numbers are unreliable`,
    );
  const rounds = options.rounds ?? bench.rounds;
  Object.assign(disturbedSamples, { repeated: 0, kept: 0 });
  const log = (line: string) => console.error(`${name}: ${line}`);
  const measures = await withCleanup((cleanup) => bench.run({ cleanup, rounds, log }));
  const disturbed = disturbanceNote();
  if (disturbed) log(disturbed);
  const results = join(root, "bench/results");
  mkdirSync(results, { recursive: true });
  const file = join(results, `${name}.json`);
  const report = {
    bench: name,
    date: new Date().toISOString(),
    rounds,
    machine: on,
    missing: absent,
    spoiled: disturbedSamples,
    measures,
  };
  writeFileSync(file, `${JSON.stringify(report, undefined, 2)}\n`);
  console.log(table(measures));
  console.log(
    `\n${on.cpu}, ${on.cores} cores, ${on.memoryGiB} GiB, Linux ${on.kernel}; all samples in ${file}`,
  );
  const held = measures.every((each) => each.goal === undefined || each.met === true);
  if (options.check && !held) process.exitCode = 1;
}

const program = new Command("npm run bench --")
  .description("benchmarks, each beside a peer in one run")
  .addArgument(new Argument("<name...>", "which benches, one after another").choices(Object.keys(BENCHES)))
  .option("--check", "exit with code 1 if a goal is not met")
  .option("--install-peers", "install the programs that are compared with")
  .option("--rounds <n>", "how often each side is measured", upTo(10_000))
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : FAILED))
  .action(main);
try {
  await program.parseAsync();
} catch (error) {
  console.error(`bench: ${(error as Error).message}`);
  process.exitCode = FAILED;
}
// Keep-alive connections of the REST clients would keep the process running.
process.exit();
