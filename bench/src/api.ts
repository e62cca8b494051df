import { request } from "node:http";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { docker26 } from "../../e2e/src/servers/docker26.ts";
import type { Rest } from "../../tools/src/rest.ts";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { startDockerd } from "./dockerd.ts";
import { buildLoad, loadImage } from "./load.ts";
import { type Measure, measure, median } from "./measure.ts";
import { interleave } from "./rounds.ts";

/** Containers in the short and in the long list. */
const FEW = 10;
const MANY = 1000;
/** Requests for one sample, which is their median. */
const REQUESTS = 50;
const STARTS = 50;
const STARTS_PER_SECOND = 50;
/** For all starts and their events: dockerd does not start as many a second. */
const STARTS_TIMEOUT_MS = 300_000;

/** A sample: the median time of `count` requests one after another, in milliseconds. */
async function timeOf(call: () => Promise<unknown>, count = REQUESTS): Promise<number> {
  const times: number[] = [];
  for (let i = 0; i < count; i++) {
    const started = performance.now();
    await call();
    times.push(performance.now() - started);
  }
  return median(times);
}

const create = async (rest: Rest, Image: string) =>
  (await rest.post<{ Id: string }>("/containers/create", { Image, Cmd: ["now"] })).Id;

/** Starts containers at a steady rate. Returns the median time from an event's timestamp to its arrival, in milliseconds. */
async function eventDelay(rest: Rest, image: string): Promise<number> {
  const ids: string[] = [];
  for (let i = 0; i < STARTS; i++) ids.push(await create(rest, image));
  const filters = encodeURIComponent(JSON.stringify({ event: ["start"], container: ids }));
  const delays: number[] = [];
  const events = request({ socketPath: rest.socket, path: `/events?filters=${filters}` }).end();
  const arrived = new Promise<void>((resolve, reject) => {
    events.on("error", reject);
    events.on("response", (response) => {
      const lines = createInterface({ input: response });
      lines.on("error", reject);
      lines.on("line", (line) => {
        const now = performance.timeOrigin + performance.now();
        delays.push(now - (JSON.parse(line) as { timeNano: number }).timeNano / 1e6);
        if (delays.length === STARTS) resolve();
      });
    });
  });
  const starts = ids.map(async (id, i) => {
    await delay((i * 1000) / STARTS_PER_SECOND);
    await rest.call("POST", `/containers/${id}/start`, undefined, STARTS_TIMEOUT_MS);
  });
  const late = AbortSignal.timeout(STARTS_TIMEOUT_MS);
  late.onabort = () => events.destroy(new Error(`${delays.length} of ${STARTS} events arrived`));
  await Promise.all([arrived, ...starts]);
  late.onabort = null;
  events.destroy();
  for (const id of ids) await rest.delete(`/containers/${id}?force=1`);
  return median(delays);
}

/** The time that the REST API takes for common requests. */
export const api: Bench = {
  peers: [],
  needs: [],
  rounds: 7,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const { tag, archive } = await loadImage(buildLoad());
    const creel = (await startCreel(join(dir, "c"), 1, 1, cleanup)).rest("node1");
    const dockerd = (await startDockerd(join(dir, "d"), cleanup, docker26(log))).rest;
    const sides = [creel, dockerd];
    for (const rest of sides) await rest.post("/images/load", archive);

    const measures: Measure[] = [];
    const compare = async (name: string, sample: (rest: Rest) => Promise<number>, times = rounds) => {
      const taken = await interleave(
        times,
        { creel: () => sample(creel), dockerd: () => sample(dockerd) },
        1,
      );
      const peer = { name: "dockerd 26.1", samples: taken.dockerd };
      const found = measure({ name, unit: "ms", better: "less" }, taken.creel, peer);
      log(`${name}: ${found.ours.toFixed(2)} ms, dockerd ${found.peer!.value.toFixed(2)} ms`);
      measures.push(found);
    };
    const list = (rest: Rest) => timeOf(() => rest.get("/containers/json?all=1"));

    await compare("ping", (rest) => timeOf(() => rest.get("/_ping")));
    const first = new Map<Rest, string>();
    for (const rest of sides) for (let i = 0; i < FEW; i++) first.set(rest, await create(rest, tag));
    await compare(`ps of ${FEW} containers`, list);
    await compare("inspect", (rest) => timeOf(() => rest.get(`/containers/${first.get(rest)}/json`)));
    await compare("create + remove", (rest) =>
      timeOf(async () => rest.delete(`/containers/${await create(rest, tag)}`), FEW),
    );
    log(`creating ${MANY} containers on both sides`);
    for (const rest of sides) for (let i = FEW; i < MANY; i++) await create(rest, tag);
    await compare(`ps of ${MANY} containers`, (rest) =>
      timeOf(() => rest.get("/containers/json?all=1"), FEW),
    );
    await compare(
      `events under ${STARTS_PER_SECOND} starts a second`,
      (rest) => eventDelay(rest, tag),
      Math.min(rounds, 3),
    );
    return measures;
  },
};
