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
/** Callers pause between two requests, so slightly more of them make that number. */
const CALLERS = REPLICAS * TARGET * 1.05;
const CALM_MS = 12_000;
const TIMEOUT_MS = 120_000;
const POLL_MS = 100;

/** From a tenfold load to ten times as many ready replicas. */
export const surge: Bench = {
  peers: [],
  needs: [],
  rounds: 5,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const lab = await startCreel(join(folder(cleanup), "c"), 2, 1, cleanup);
    for (const { name } of lab.nodes) await lab.rest(name).post("/images/load", await whoamiImage());
    const seconds: number[] = [];
    for (let round = 1; round <= rounds; round++) {
      seconds.push(await oneSurge(lab, `web${round}`));
      log(`round ${round}: ${seconds.at(-1)?.toFixed(1)} s`);
    }
    const name = `a tenfold load to ${REPLICAS * FACTOR} ready replicas`;
    return [measure({ name, unit: "s", better: "less" }, seconds, undefined, { of: "value", atMost: 10 })];
  },
};

async function oneSurge(lab: Lab, name: string): Promise<number> {
  const rest = lab.rest("node1");
  const Labels = {
    "creel.http.hosts": `${name}.internal`,
    "creel.http.port": "8080",
    "creel.http.https": "off",
    "creel.scale.min": `${REPLICAS}`,
    "creel.scale.max": `${2 * REPLICAS * FACTOR}`,
    "creel.scale.requests": `${TARGET}`,
  };
  const spec = { Name: name, Labels, TaskTemplate: { ContainerSpec: { Image: "whoami:latest" } } };
  await rest.post("/services/create?resolveImage=never", spec);
  // a task with a route counts as running once it has answered
  const ready = async (): Promise<number> => {
    type Listed = { ServiceStatus: { RunningTasks: number } };
    const [service] = await rest.get<Listed[]>("/services?status=true");
    return service?.ServiceStatus.RunningTasks ?? 0;
  };
  const callers = new Callers(
    lab.nodes.map(({ address }) => address),
    `http://${name}.internal/slow/1000`,
  );
  try {
    await until(`${name} is served`, () => callers.areServed());
    callers.setCount(CALLERS);
    // the load rises at any moment between two readings
    await delay(CALM_MS + Math.random() * 2_000);
    if ((await ready()) !== REPLICAS)
      throw new Error(`${name} has ${await ready()} replicas before its load rises`);
    const started = performance.now();
    callers.setCount(FACTOR * CALLERS);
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
