import type { Bench } from "../bench.ts";
import { newestDocker } from "../dockerd.ts";
import { type Measure, measure } from "../measure.ts";
import { cpuOf, processesOf, totalOf } from "../processes.ts";
import { interleave } from "../rounds.ts";
import { creelOn, swarmOn } from "./clusters.ts";
import { EngineAlone } from "./floor.ts";
import { FEW, MANY, PARALLELISM } from "./operations.ts";

type Context = Parameters<Bench["run"]>[0];

interface Row {
  part: string;
  nodes: number;
  operation: "scaleUp" | "create" | "update" | "replaceKilled" | "scaleDown";
  name: string;
  /** The goal, as a share of Swarm's time. */
  atMost?: number;
  /** Short operations vary more, and get more rounds. */
  repeats?: number;
}

const onOneNode = (operation: Row["operation"], name: string, atMost: number, repeats = 1): Row => ({
  part: operation,
  nodes: 1,
  operation,
  name,
  atMost,
  repeats,
});

const ROWS: Row[] = [
  onOneNode("scaleUp", `scale from 1 to ${MANY}, until all answer`, 0.08),
  onOneNode("create", `create ${FEW} replicas, until all answer`, 0.1, 2),
  onOneNode("update", `update ${MANY} replicas, ${PARALLELISM} at a time`, 0.13),
  onOneNode("replaceKilled", "replace a killed task", 0.12, 2),
  onOneNode("scaleDown", `scale from ${MANY} to 1, until the others have stopped`, 0.09),
  { part: "threeNodes", nodes: 3, operation: "scaleUp", name: `scale from 1 to ${MANY} on three nodes` },
];
const PARTS = [...ROWS.map(({ part }) => part), "crowded"];
const OTHERS = { few: 30, many: 300 };
/** Services that are created for one sample beside the others, since the kernel counts CPU time in steps of 10 ms. */
const ADDED = 10;
const SECONDS = { unit: "s", better: "less" } as const;

/** Measures rows with the same number of nodes beside Swarm. */
async function besideSwarm(
  nodes: number,
  rows: Row[],
  { cleanup, rounds, log }: Context,
): Promise<Measure[]> {
  const ours = await creelOn(nodes, cleanup);
  const theirs = await swarmOn(nodes, newestDocker(log), cleanup);
  const alone = new EngineAlone(ours.lab.execRoot("node1"), ours.prober, cleanup);
  const measures: Measure[] = [];
  for (const { part, operation, name, atMost, repeats = 1 } of rows) {
    log(`${rounds * repeats} rounds: ${name}`);
    const floor = () => ours.operations.withOneTask((container) => alone.startCopies(container, MANY - 1));
    const samples = await interleave(rounds * repeats, {
      creel: () => ours.operations[operation](),
      floor: part === "scaleUp" ? floor : undefined,
      dockerd: () => theirs.operations[operation](),
    });
    const swarm = { name: theirs.name, samples: samples.dockerd };
    const goal = atMost === undefined ? undefined : ({ of: "ratio", atMost } as const);
    measures.push(measure({ name, ...SECONDS }, samples.creel, swarm, goal));
    if (samples.floor)
      measures.push(
        measure(
          { name: "  its floor: the same starts by the engine alone", ...SECONDS },
          samples.floor,
          swarm,
        ),
      );
  }
  return measures;
}

/** Compares one more service beside many others with one beside a few. All are on one network. */
async function besideOthers({ cleanup, rounds, log }: Context): Promise<Measure[]> {
  const { lab, operations } = await creelOn(1, cleanup);
  const engine = processesOf(lab.node("node1").pid, /creel-engine /);
  const beside = async (others: number): Promise<{ name: string; time: number[]; cpu: number[] }> => {
    log(`${rounds} rounds: ${ADDED} more services beside ${others}`);
    await operations.keepOthers(others);
    const samples = { name: `beside ${others}`, time: [] as number[], cpu: [] as number[] };
    for (let round = 0; round < rounds; round++) {
      const { seconds, used } = await operations.addServices(ADDED, () => totalOf(engine, cpuOf));
      samples.time.push(seconds / ADDED);
      samples.cpu.push(used / ADDED);
    }
    return samples;
  };
  const [few, many] = [await beside(OTHERS.few), await beside(OTHERS.many)];
  const name = `create a service beside ${OTHERS.many} others, until it answers`;
  return [
    measure({ name, ...SECONDS }, many.time, { name: few.name, samples: few.time }),
    measure({ name: "  the engine's CPU time for it", ...SECONDS }, many.cpu, {
      name: few.name,
      samples: few.cpu,
    }),
  ];
}

/** How fast a service is created, scaled, updated and repaired. */
export const scale: Bench = {
  peers: [],
  needs: ["docker", "runc", "iptables"],
  rounds: 3,
  async run(context): Promise<Measure[]> {
    const parts = process.env.CREEL_BENCH_PART?.split(",") ?? PARTS;
    const unknown = parts.find((part) => !PARTS.includes(part));
    if (unknown !== undefined)
      throw new Error(`CREEL_BENCH_PART: ${unknown} is not one of ${PARTS.join(", ")}`);
    const selected = ROWS.filter(({ part }) => parts.includes(part));
    const measures: Measure[] = [];
    for (const [nodes, rows] of Map.groupBy(selected, (row) => row.nodes)) {
      measures.push(...(await besideSwarm(nodes, rows, context)));
      // so that these clusters do not disturb the next
      await context.cleanup.run();
    }
    if (parts.includes("crowded")) measures.push(...(await besideOthers(context)));
    return measures;
  },
};
