import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { Bench, Run } from "../bench.ts";
import { folder, startCreel } from "../creel.ts";
import { type Goal, type Measure, measure, median, timeOf } from "../measure.ts";
import { CREELD, cpuOf, processesOf } from "../processes.ts";
import { interleave } from "../rounds.ts";
import { containerStart } from "./container-start.ts";
import { BASE, IMAGES, imageNamed, KINDS, type Kind } from "./kinds.ts";

const NODE = "node1";
const TIMES = 10;
const IN_PROPORTION: Goal = { of: "ratio", atMost: 12 };
/** Requests for one sample of a list, which is their median. */
const LISTS = 15;
const SETTLE_MS = 20_000;
const WATCH_MS = 30_000;

/** Two nodes, each its own cluster: one gets the usual number of objects, the other ten times that. */
type Labs = Record<"few" | "many", Lab>;
/** Milliseconds for all objects. */
type Sample = Record<"create" | "list" | "remove", number>;

/** What creeld and creel-engine use while nobody asks them, in percent of one core. */
async function idleCpu(lab: Lab): Promise<number> {
  const daemons = processesOf(lab.node(NODE).pid).filter(
    ({ command }) => CREELD.test(command) || command.includes("creel-engine"),
  );
  const used = () => daemons.reduce((sum, { pid }) => sum + cpuOf(pid), 0);
  await delay(SETTLE_MS);
  const before = used();
  const ms = await timeOf(() => delay(WATCH_MS));
  return ((used() - before) / (ms / 1000)) * 100;
}

/** Creates objects, one request after another, and adds the paths that remove them. */
async function create(lab: Lab, kind: Kind, paths: string[]): Promise<number> {
  const rest = lab.rest(NODE);
  const ms = await timeOf(async () => {
    for (let i = 0; i < kind.usual; i++) paths.push(await kind.create(rest, `growth-${paths.length}`));
  });
  // files that have not reached the disk yet are deleted much faster
  execFileSync("sync", ["--file-system", lab.dir]);
  return ms;
}

function remove(lab: Lab, kind: Kind, paths: string[]): Promise<number> {
  const rest = lab.rest(NODE);
  return timeOf(async () => {
    for (const path of paths.splice(0, kind.usual)) await rest.delete(path);
  });
}

/**
 * One round. The many objects are created and removed in ten parts, and the few once beside each part, so that disturbances
 * affect both alike. `meanwhile` runs while all exist.
 */
async function round(
  labs: Labs,
  kind: Kind,
  meanwhile?: () => Promise<unknown>,
): Promise<Record<keyof Labs, Sample>> {
  const few: Sample = { create: 0, list: 0, remove: 0 };
  const many: Sample = { create: 0, list: 0, remove: 0 };
  const paths: Record<keyof Labs, string[]> = { few: [], many: [] };
  for (let part = 0; part < TIMES; part++) {
    await remove(labs.few, kind, paths.few);
    few.create += (await create(labs.few, kind, paths.few)) / TIMES;
    many.create += await create(labs.many, kind, paths.many);
  }
  const list = (lab: Lab) => () => timeOf(() => lab.rest(NODE).get(kind.list));
  const lists = await interleave(LISTS, { few: list(labs.few), many: list(labs.many) }, LISTS);
  [few.list, many.list] = [median(lists.few), median(lists.many)];
  await meanwhile?.();
  for (let part = 0; part < TIMES; part++) {
    if (part > 0) await create(labs.few, kind, paths.few);
    few.remove += (await remove(labs.few, kind, paths.few)) / TIMES;
    many.remove += await remove(labs.many, kind, paths.many);
  }
  return { few, many };
}

async function growthOf(labs: Labs, kind: Kind, { rounds, log }: Run): Promise<Measure[]> {
  const [few, many] = [`${kind.usual} ${kind.name}`, `${kind.usual * TIMES} ${kind.name}`];
  log(`${few} and ${many}`);
  const samples: Record<keyof Labs, Sample>[] = [];
  const idle: [few: number, many: number][] = [];
  const watch = async () => idle.push(await Promise.all([idleCpu(labs.few), idleCpu(labs.many)]));
  for (let i = 0; i < rounds; i++) samples.push(await round(labs, kind, kind === IMAGES ? watch : undefined));
  const measures = (["create", "list", "remove"] as const).map((step) =>
    measure(
      { name: `${step} ${many}`, unit: "ms", better: "less" },
      samples.map((each) => each.many[step]),
      { name: few, samples: samples.map((each) => each.few[step]) },
      IN_PROPORTION,
    ),
  );
  if (idle.length === 0) return measures;
  const resting = measure(
    { name: `an idle node with ${many}`, unit: "% of a core", better: "less" },
    idle.map(([, own]) => own),
    { name: few, samples: idle.map(([other]) => other) },
    { of: "value", atMost: 1 },
  );
  return [...measures, resting];
}

/** How costs grow: each kind of object at a usual number, and at ten times that. */
export const growth: Bench = {
  peers: [],
  needs: [],
  rounds: 1,
  async run(run): Promise<Measure[]> {
    const dir = folder(run.cleanup);
    const start = async (name: string) => {
      const lab = await startCreel(join(dir, name), 1, 1, run.cleanup);
      await lab.rest(NODE).post("/images/load", await imageNamed(BASE));
      return lab;
    };
    const labs = { few: await start("f"), many: await start("m") };
    const measures: Measure[] = [];
    for (const kind of KINDS) measures.push(...(await growthOf(labs, kind, run)));
    return [...measures, await containerStart(labs.few, NODE, run)];
  },
};
