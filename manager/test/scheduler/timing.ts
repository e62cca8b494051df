// Times the scheduler on simulated clusters, in this checkout and in another one that is set up, such as that of the last release:
//
//     node_modules/.bin/node manager/test/scheduler/timing.ts OTHER_CHECKOUT
import { join, resolve } from "node:path";
import type { NamedLoop } from "../../src/orchestration/loops/mod.ts";

const ROUNDS = 15;
const [other] = process.argv.slice(2);
if (!other) throw new Error("name the checkout to compare with");

async function load(checkout: string) {
  const from = (path: string) => import(resolve(checkout, "manager/test", path));
  const stacks: typeof import("../stacks/cluster.ts") = await from("stacks/cluster.ts");
  const specs: typeof import("../support/specs.ts") = await from("support/specs.ts");
  return { ...stacks, ...specs };
}
type Checkout = Awaited<ReturnType<typeof load>>;
type Cluster = InstanceType<Checkout["Cluster"]>;

const reserving = (megabytes: number) => ({ reservations: { memoryBytes: megabytes << 20 } });
const addNodes = (sim: Cluster, count: number) =>
  sim.nodes(...Array.from({ length: count }, (_, i) => `n${i}`));

function deploy(sim: Cluster, { service }: Checkout, megabytes: number): void {
  for (const image of ["app:1", "app:2"]) {
    const task = (i: number) => (megabytes > 0 ? reserving(megabytes + 10 * i) : {});
    sim.up(Array.from({ length: 15 }, (_, i) => service(`s${i}`, image, { task: task(i) })));
  }
}

const CASES: Record<string, (sim: Cluster, checkout: Checkout) => void> = {
  "2,000 replicas on 50 nodes"(sim, { aServiceSpec }) {
    addNodes(sim, 47);
    sim.service("web", aServiceSpec("web", 2000));
    sim.run(5000);
  },
  "200 services with reservations on 50 nodes"(sim, { aServiceSpec, aTaskSpec }) {
    addNodes(sim, 47);
    for (let i = 0; i < 200; i++)
      sim.service(`s${i}`, aServiceSpec(`s${i}`, 3, { task: aTaskSpec(reserving(100 + i)) }));
    sim.run(5000);
  },
  "up and update of 15 services": (sim, checkout) => deploy(sim, checkout, 0),
  "the same with reservations": (sim, checkout) => deploy(sim, checkout, 500),
  "40 crashes on a full cluster"(sim, { aServiceSpec, aTaskSpec }) {
    sim.service("web", aServiceSpec("web", 60, { task: aTaskSpec(reserving(512)) }));
    sim.run(5000);
    for (let i = 0; i < 40; i++) {
      const running = sim.live("web");
      sim.fail(running[i % running.length]!.id);
      sim.run(10_000);
    }
  },
};

/** The milliseconds of the scheduler, and of the whole run with all loops and the store. */
function measure(checkout: Checkout, run: (typeof CASES)[string]): [scheduler: number, all: number] {
  const sim = new checkout.Cluster();
  const { loops } = sim as unknown as { loops: NamedLoop[] };
  const at = loops.findIndex(({ name }) => name === "scheduler");
  const schedule = loops[at]!.run;
  let spent = 0;
  loops[at] = {
    name: "scheduler",
    run(...args) {
      const start = performance.now();
      const result = schedule(...args);
      spent += performance.now() - start;
      return result;
    },
  };
  const start = performance.now();
  run(sim, checkout);
  return [spent, performance.now() - start];
}

const checkouts = [await load(other), await load(join(import.meta.dirname, "../../.."))];
for (const [name, run] of Object.entries(CASES)) {
  const rounds = Array.from({ length: ROUNDS }, () => checkouts.map((checkout) => measure(checkout, run)));
  const median = (side: number, part: number): string =>
    rounds
      .map((round) => round[side]![part]!)
      .sort((a, b) => a - b)
      [ROUNDS >> 1]!.toFixed(1);
  console.log(
    `${name}: scheduler ${median(0, 0)} → ${median(1, 0)} ms, whole run ${median(0, 1)} → ${median(1, 1)} ms`,
  );
}
