import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Callers } from "../../tools/src/callers.ts";
import { whoamiImage } from "../../tools/src/image.ts";
import type { Lab } from "../../tools/src/lab/lab.ts";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";

const REPLICAS = 2;
const FACTOR = 10;
/** Requests in flight for each replica. */
const TARGET = 10;
/** What a replica reserves or is limited to. Twenty of them leave most of two cores to the starts. */
const CORES = 0.05;
const WORK_MS = 10;
const TIMEOUT_MS = 120_000;
const POLL_MS = 100;

/** A kind of load, and the rule that follows it. */
interface Load {
  name: string;
  labels: Record<string, string>;
  resources?: object;
  path: string;
  /** Until the rule trusts its readings. */
  calmMs: number;
  /** With the factor 1, the first replicas are at their target. */
  set(callers: Callers, factor: number): void;
}

const REQUESTS: Load = {
  name: "requests in flight",
  labels: { "creel.scale.requests": `${TARGET}` },
  path: "/slow/1000",
  calmMs: 12_000,
  // callers pause between two requests, so slightly more of them make the number
  set: (callers, factor) => callers.setCount(factor * REPLICAS * TARGET * 1.05),
};

function processorUse(name: string, kind: "Reservations" | "Limits"): Load {
  return {
    name,
    labels: { "creel.scale.cpu": "70%" },
    resources: { [kind]: { NanoCPUs: CORES * 1e9 } },
    path: `/busy/${WORK_MS}`,
    calmMs: 16_000,
    // what the server needs around the work stays within the tolerance of the rule
    set: (callers, factor) => callers.setRate((factor * REPLICAS * 0.7 * CORES * 1000) / WORK_MS),
  };
}

/** From a tenfold load to ten times as many ready replicas. */
function surgeOf(loads: Load[], defaultRounds: number): Bench {
  return {
    peers: [],
    needs: [],
    rounds: defaultRounds,
    async run({ cleanup, rounds, log }): Promise<Measure[]> {
      const lab = await startCreel(join(folder(cleanup), "c"), 2, 1, cleanup);
      for (const { name } of lab.nodes) await lab.rest(name).post("/images/load", await whoamiImage());
      const measures: Measure[] = [];
      for (const [i, load] of loads.entries()) {
        const seconds: number[] = [];
        for (let round = 1; round <= rounds; round++) {
          seconds.push(await oneSurge(lab, `web${i}-${round}`, load));
          log(`${load.name}, round ${round}: ${seconds.at(-1)?.toFixed(1)} s`);
        }
        const name = `ten times the ${load.name} to ten times the replicas`;
        const goal = { of: "value", atMost: 10 } as const;
        measures.push(measure({ name, unit: "s", better: "less" }, seconds, undefined, goal));
      }
      return measures;
    },
  };
}

/** By requests in flight. */
export const surge: Bench = surgeOf([REQUESTS], 5);

/** By processor use. Replicas at their limit do not show how much more is needed. */
export const surgeByProcessor: Bench = surgeOf(
  [processorUse("processor use", "Reservations"), processorUse("processor use, with a limit,", "Limits")],
  3,
);

async function oneSurge(lab: Lab, name: string, load: Load): Promise<number> {
  const rest = lab.rest("node1");
  const Labels = {
    "creel.http.hosts": `${name}.internal`,
    "creel.http.port": "8080",
    "creel.http.https": "off",
    "creel.scale.min": `${REPLICAS}`,
    "creel.scale.max": `${2 * REPLICAS * FACTOR}`,
    ...load.labels,
  };
  const TaskTemplate = { ContainerSpec: { Image: "whoami:latest" }, Resources: load.resources };
  const spec = { Name: name, Labels, TaskTemplate };
  await rest.post("/services/create?resolveImage=never", spec);
  // a task with a route counts as running once it has answered
  const ready = async (): Promise<number> => {
    type Listed = { ServiceStatus: { RunningTasks: number } };
    const [service] = await rest.get<Listed[]>("/services?status=true");
    return service?.ServiceStatus.RunningTasks ?? 0;
  };
  const callers = new Callers(
    lab.nodes.map(({ address }) => address),
    `http://${name}.internal${load.path}`,
  );
  try {
    await until(`${name} is served`, () => callers.areServed());
    load.set(callers, 1);
    // the load rises at any moment between two readings
    await delay(load.calmMs + Math.random() * 2_000);
    if ((await ready()) !== REPLICAS)
      throw new Error(`${name} has ${await ready()} replicas before its load rises`);
    const started = performance.now();
    load.set(callers, FACTOR);
    await until(`${name} has enough replicas`, async () => (await ready()) >= REPLICAS * FACTOR);
    if (callers.failures.length > 0) throw new Error(`a request has failed: ${callers.failures[0]}`);
    return (performance.now() - started) / 1000;
  } finally {
    await callers.stop();
    await rest.delete(`/services/${name}`);
  }
}

async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  for (const end = Date.now() + TIMEOUT_MS; !(await holds()); await delay(POLL_MS))
    if (Date.now() > end) throw new Error(`${what}: not within ${TIMEOUT_MS / 1000} s`);
}
