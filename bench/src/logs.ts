import { writeFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { connect } from "nats";
import type { Lab } from "../../tools/src/lab/lab.ts";
import type { Bench } from "./bench.ts";
import { withCleanup } from "./cleanup.ts";
import { poll, tasksOf } from "./cluster.ts";
import { folder, startCreel } from "./creel.ts";
import { searchKeptLogs } from "./kept-logs.ts";
import { buildLoad, loadImage } from "./load.ts";
import { type Measure, measure } from "./measure.ts";
import { cpuWithChildrenOf, processesOf } from "./processes.ts";
import { interleave } from "./rounds.ts";

const CONTAINERS = 20;
const RATE = 50_000;
const SECONDS = 10;
const TOTAL = RATE * SECONDS;
const SERVICE = "lines";
const NATS_PORT = 4222;
/** After this time without a line, the others are lost. */
const SILENCE_MS = 5_000;

/** Counts lines that arrive. */
class Counter {
  lines = 0;
  last = 0;
  add(count: number): void {
    this.lines += count;
    this.last = performance.now();
  }
  /** Resolves when all lines have arrived, or when no more come. */
  async end(): Promise<void> {
    let [seen, since] = [this.lines, performance.now()];
    while (this.lines < TOTAL && performance.now() - since < SILENCE_MS) {
      await delay(20);
      if (this.lines !== seen) [seen, since] = [this.lines, performance.now()];
    }
  }
}

/** Follows the service's logs at the API of the first node; each frame is a line. */
async function follow(lab: Lab, counter: Counter): Promise<() => void> {
  const path = `/services/${SERVICE}/logs?follow=1&stdout=1`;
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ socketPath: lab.socket("node1"), path }, resolve)
      .on("error", reject)
      .end();
  });
  let rest = Buffer.alloc(0);
  response.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    let at = 0;
    let count = 0;
    while (rest.length >= at + 8 && rest.length >= at + 8 + rest.readUInt32BE(at + 4)) {
      at += 8 + rest.readUInt32BE(at + 4);
      count++;
    }
    rest = rest.subarray(at);
    if (count > 0) counter.add(count);
  });
  response.on("error", () => {});
  return () => response.destroy();
}

/** Counts the service's lines on NATS. */
async function subscribe(server: string, counter: Counter): Promise<() => Promise<void>> {
  const connection = await connect({ servers: server });
  connection.subscribe(`creel.*.logs.${SERVICE}.*`, {
    callback: (_, { data }) => counter.add(data.reduce((count, byte) => count + (byte === 10 ? 1 : 0), 0)),
  });
  await connection.flush();
  return () => connection.close();
}

/** What publishing, following and searching logs costs. */
export const logs: Bench = {
  peers: [],
  needs: ["nats-server", "busybox", "zstd"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const searches = await withCleanup((own) => searchKeptLogs({ cleanup: own, rounds, log }));
    const dir = folder(cleanup);
    const config = join(dir, "daemon.json");
    writeFileSync(config, "{}");
    const lab = await startCreel(join(dir, "c"), 2, 1, cleanup, ["--config-file", config]);
    const rest = lab.rest("node1");
    const { tag, archive } = await loadImage(buildLoad());
    for (const { name } of lab.nodes) await lab.rest(name).post("/images/load", archive);
    lab.exec("node1", ["sh", "-c", `nats-server -p ${NATS_PORT} >/dev/null 2>&1 &`]);
    const server = `${lab.node("node1").address}:${NATS_PORT}`;

    const publish = async (settings: object) => {
      writeFileSync(config, JSON.stringify(settings));
      const signal = `kill -HUP $(cat ${join(lab.dir, "node2/creeld.pid")})`;
      lab.exec("node2", ["sh", "-c", signal]);
      await poll("a connection to NATS", async () => {
        const { Warnings } = await lab.rest("node2").get<{ Warnings: string[] | null }>("/info");
        return Warnings?.some((warning) => warning.includes("bus ")) ? undefined : true;
      });
    };
    /** Processor time on the node with the containers, also of shims and containers that have ended. */
    const used = () => {
      const { pid: init } = lab.node("node2");
      const all = [init, ...processesOf(init).map(({ pid }) => pid)];
      return all.reduce((sum, pid) => sum + cpuWithChildrenOf(pid), 0);
    };

    /** Runs the service once, and returns the seconds of processor time for a million lines. */
    const sample = async (meanwhile: () => Promise<void>): Promise<number> => {
      const before = used();
      await rest.post("/services/create", {
        Name: SERVICE,
        TaskTemplate: {
          ContainerSpec: { Image: tag, Args: ["lines", `${TOTAL / CONTAINERS}`, `${RATE / CONTAINERS}`] },
          Placement: { Constraints: ["node.hostname==node2"] },
          RestartPolicy: { Condition: "none" },
        },
        Mode: { Replicated: { Replicas: CONTAINERS } },
      });
      await meanwhile();
      await rest.delete(`/services/${SERVICE}`);
      await poll("the end of the containers", async () => {
        const left = await lab.rest("node2").get<unknown[]>("/containers/json?all=1");
        return left.length === 0 ? true : undefined;
      });
      return ((used() - before) / TOTAL) * 1e6;
    };
    const written = () =>
      poll("all lines", async () => {
        const tasks = await tasksOf(rest, SERVICE);
        const done = tasks.filter(({ Status }) => Status.State === "complete");
        return done.length === CONTAINERS ? performance.now() : undefined;
      });

    const lost = { follower: [] as number[], nats: [] as number[] };
    const late: number[] = [];
    log(`${rounds} times ${TOTAL} lines in ${SECONDS} s, with and without readers`);
    const cpu = await interleave(rounds, {
      alone: async () => {
        await publish({});
        return sample(async () => void (await written()));
      },
      published: async () => {
        await publish({ bus: server, "bus-opts": { publish: "logs" } });
        const [follower, nats] = [new Counter(), new Counter()];
        const unsubscribe = await subscribe(server, nats);
        const value = await sample(async () => {
          const unfollow = await follow(lab, follower);
          const end = await written();
          await Promise.all([follower.end(), nats.end()]);
          late.push(Math.max(follower.last, nats.last, end) - end);
          unfollow();
        });
        await unsubscribe();
        lost.follower.push(TOTAL - follower.lines);
        lost.nats.push(TOTAL - nats.lines);
        return value;
      },
    });
    const none = { of: "value", atMost: 0 } as const;
    const lines = { unit: "lines", better: "less" } as const;
    const most = (values: number[]) => Math.max(...values);
    return [
      measure(
        { name: `lost of ${TOTAL} by a follower on another node, at most`, ...lines },
        lost.follower,
        undefined,
        none,
        most,
      ),
      measure(
        { name: `lost of ${TOTAL} by a subscriber of NATS, at most`, ...lines },
        lost.nats,
        undefined,
        none,
        most,
      ),
      measure(
        { name: "the last line arrives after the containers have ended", unit: "ms", better: "less" },
        late,
      ),
      measure(
        { name: "processor time for a million lines, on their node", unit: "s", better: "less" },
        cpu.published,
        { name: "json-file alone", samples: cpu.alone },
      ),
      ...searches,
    ];
  },
};
