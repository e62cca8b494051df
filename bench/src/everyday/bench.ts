import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Bench, Run } from "../bench.ts";
import { poll } from "../cluster.ts";
import { folder, startCreel } from "../creel.ts";
import { newestDocker, startDockerd } from "../dockerd.ts";
import { PeerNetwork } from "../host.ts";
import { type Goal, type Measure, measure, median } from "../measure.ts";
import { interleave } from "../rounds.ts";
import { containers } from "./containers.ts";
import { images } from "./images.ts";
import { Inputs } from "./inputs.ts";
import { logs } from "./logs.ts";
import { objects } from "./objects.ts";
import { ALL_CLIENTS, GOALS, type Row, selectRows } from "./operation.ts";
import { services } from "./services.ts";
import { Side } from "./side.ts";
import { streams } from "./streams.ts";

const MEAN_GOAL: Goal = { of: "value", atMost: 0.35 };
/** A short operation is repeated for about so long, or so often, and its median is one sample. */
const SAMPLE_MS = 100;
const MAX_REPEATS = 25;

async function sample(row: Row, side: Side): Promise<number> {
  const times = [await row.run(side)];
  // The first run may have prepared inputs.
  const until = performance.now() + SAMPLE_MS - times[0]!;
  while (performance.now() < until && times.length < MAX_REPEATS) times.push(await row.run(side));
  // Waits for the files of removed images to be deleted, which would disturb the next sample.
  await side.get("/system/df?type=image");
  return median(times);
}

/** A manager and a worker in Swarm mode. */
async function startSwarm(dir: string, { cleanup, log }: Run) {
  const [programs, network] = [newestDocker(log), new PeerNetwork(cleanup)];
  const manager = await startDockerd(join(dir, "d1"), cleanup, programs, network);
  const worker = await startDockerd(join(dir, "d2"), cleanup, programs, network);
  const [ListenAddr, AdvertiseAddr] = ["0.0.0.0:2377", `${manager.host.address}:2377`];
  await manager.rest.post("/swarm/init", { ListenAddr, AdvertiseAddr });
  const { JoinTokens } = await manager.rest.get<{ JoinTokens: { Worker: string } }>("/swarm");
  await worker.rest.post("/swarm/join", {
    ListenAddr,
    RemoteAddrs: [AdvertiseAddr],
    JoinToken: JoinTokens.Worker,
  });
  await poll("two ready nodes", async () => {
    const nodes = await manager.rest.get<{ Status: { State: string } }[]>("/nodes");
    return nodes.filter(({ Status }) => Status.State === "ready").length === 2 || undefined;
  });
  return { name: manager.name, sockets: { local: manager.socket, remote: worker.socket } };
}

function geometricMean(name: string, measures: Measure[], goal?: Goal): Measure {
  const mean = Math.exp(measures.reduce((sum, { ratio }) => sum + Math.log(ratio!), 0) / measures.length);
  const what = {
    name: `geometric mean of ${measures.length} ${name}`,
    unit: "ratio",
    better: "less",
  } as const;
  return measure(what, [mean], undefined, goal);
}

/** How long the commands and requests take that users call every day. */
export const everyday: Bench = {
  peers: [],
  needs: ["docker", "runc", "iptables", "busybox"],
  rounds: 3,
  async run(run): Promise<Measure[]> {
    const { cleanup, rounds, log } = run;
    const parts = process.env.CREEL_BENCH_PART;
    const rows = selectRows([containers, logs, streams, images, objects, services].flat(), parts);
    const dir = folder(cleanup);
    const inputs = new Inputs(join(dir, "in"));
    const lab = await startCreel(join(dir, "c"), 2, 1, cleanup);
    const swarm = await startSwarm(dir, run);
    const home = join(dir, "client");
    mkdirSync(home);
    const ours = new Side(true, { local: lab.socket("node1"), remote: lab.socket("node2") }, inputs, home);
    const theirs = new Side(false, swarm.sockets, inputs, home);

    const measures: Measure[] = [];
    for (const row of rows) {
      const samples = await interleave(rounds, {
        creel: () => sample(row, ours),
        dockerd: () =>
          sample(row, theirs).catch((error: Error) => {
            log(`${row.id}: dockerd has failed, and is tried again: ${error.message}`);
            return sample(row, theirs);
          }),
      }).catch((error: Error) => {
        throw new Error(`${row.id}: ${error.message}`, { cause: error });
      });
      const what = { name: `${row.client}: ${row.name} [${row.work}]`, unit: "ms", better: "less" } as const;
      const found = measure(
        what,
        samples.creel,
        { name: swarm.name, samples: samples.dockerd },
        GOALS[row.work],
      );
      log(`${row.id}: ${found.ours.toFixed(1)} ms, dockerd ${found.peer!.value.toFixed(1)} ms`);
      measures.push(found);
    }
    const byClient = ALL_CLIENTS.flatMap((client) => {
      const own = measures.filter((_, i) => rows[i]!.client === client);
      return own.length > 0 ? [geometricMean(`rows with ${client}`, own)] : [];
    });
    return [...measures, ...byClient, geometricMean("rows", measures, parts ? undefined : MEAN_GOAL)];
  },
};
