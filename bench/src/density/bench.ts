import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Bench } from "../bench.ts";
import { folder, startCreel } from "../creel.ts";
import { startDockerd } from "../dockerd.ts";
import { buildLoad, loadImage, startIdle } from "../load.ts";
import { type Measure, measure } from "../measure.ts";
import { find } from "../peers.ts";
import { CREELD, memoryOf, processesOf, totalOf } from "../processes.ts";
import { startPodman } from "./podman.ts";

const CONTAINERS = 200;
/** Peers run fewer containers, so that all fit on one machine: the memory per container is the same. */
const OF_PEERS = 50;
const AT_ONCE = 10;
const SETTLE_MS = 10_000;
const BETWEEN_MS = 1000;

/** One side of the comparison: how it starts containers, and which of its host's processes manage them. */
interface Side {
  init: number;
  manager: RegExp;
  engine: RegExp;
  start(count: number): Promise<void>;
}

interface Samples {
  /** Proportional set size of all managing processes, for each container. */
  each: number[];
  engine: number[];
}

const pss = ({ init, manager }: Side) => totalOf(processesOf(init, manager), (pid) => memoryOf(pid).pss);
const rss = ({ init, engine }: Side) => totalOf(processesOf(init, engine), (pid) => memoryOf(pid).rss);

/** Measures memory before and after starting `count` containers. */
async function measureMemory(side: Side, count: number, rounds: number): Promise<Samples> {
  const before = pss(side);
  await side.start(count);
  await delay(SETTLE_MS);
  const samples: Samples = { each: [], engine: [] };
  for (let round = 0; round < rounds; round++) {
    samples.each.push((pss(side) - before) / count);
    samples.engine.push(rss(side));
    await delay(BETWEEN_MS);
  }
  return samples;
}

/** The memory overhead of idle containers. */
export const density: Bench = {
  peers: ["dockerd", "containerd", "runc", "iptables", "podman"],
  needs: [],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const { tag, archive } = await loadImage(buildLoad());
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    const rest = lab.rest("node1");
    await rest.post("/images/load", archive);
    await delay(SETTLE_MS);
    log(`Creel with ${CONTAINERS} containers`);
    const creelSamples = await measureMemory(
      {
        init: lab.node("node1").pid,
        manager: new RegExp(`${CREELD.source}|creel-engine|creel-shim`),
        engine: /creel-engine/,
        start: (count) => startIdle(rest, tag, count, AT_ONCE),
      },
      CONTAINERS,
      rounds,
    );
    let docker: Samples | undefined;
    if (find("dockerd") && find("containerd")) {
      log(`dockerd with ${OF_PEERS}`);
      const peer = await startDockerd(join(dir, "d"), cleanup);
      await peer.rest.post("/images/load", archive);
      await delay(SETTLE_MS);
      const side = {
        init: peer.host.pid,
        manager: /^\S*(?:dockerd|containerd|containerd-shim\S*|docker-proxy) /,
        engine: /^\S*(?:dockerd|containerd) /,
        start: (count: number) => startIdle(peer.rest, tag, count, AT_ONCE),
      };
      docker = await measureMemory(side, OF_PEERS, rounds);
    }
    let podman: Samples | undefined;
    if (find("podman")) {
      log(`podman with ${OF_PEERS}`);
      const peer = startPodman(join(dir, "p"), archive, cleanup);
      const side = {
        init: peer.pid,
        manager: /^\S*conmon /,
        engine: /^\S*podman /,
        start: async (count: number) => peer.start(tag, count),
      };
      podman = await measureMemory(side, OF_PEERS, rounds);
    }
    const each = { name: "an idle container, all managing processes", unit: "MB", better: "less" } as const;
    const peer = (name: string, samples?: number[]) => samples && { name, samples };
    return [
      measure(each, creelSamples.each, peer("dockerd, containerd, shim", docker?.each)),
      measure(each, creelSamples.each, peer("podman's conmon", podman?.each)),
      measure(
        { name: `the engine with ${CONTAINERS} containers`, unit: "MB", better: "less" },
        creelSamples.engine,
        peer(`dockerd and containerd with ${OF_PEERS}`, docker?.engine),
      ),
    ];
  },
};
