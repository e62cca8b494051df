import { join } from "node:path";
import { whoamiImage } from "../../../tools/src/image.ts";
import type { Rest } from "../../../tools/src/rest.ts";
import type { Bench } from "../bench.ts";
import type { Cleanup } from "../cleanup.ts";
import { createService, runningTask } from "../cluster.ts";
import { folder, startCreel } from "../creel.ts";
import { newestDocker, startDockerd } from "../dockerd.ts";
import { buildLoad, loadImage } from "../load.ts";
import { type Measure, measure } from "../measure.ts";
import { interleave } from "../rounds.ts";
import { FEW, MANY, NETWORK, Operations, PARALLELISM } from "./operations.ts";
import { Prober } from "./prober.ts";

/** `atMost` is the goal, as a share of Swarm's time. Short operations vary more, and get more rounds. */
const ROWS: { part: keyof Operations; name: string; atMost: number; repeats?: number }[] = [
  { part: "scaleUp", name: `scale from 1 to ${MANY}, until all answer`, atMost: 0.1 },
  { part: "create", name: `create ${FEW} replicas, until all answer`, atMost: 0.2, repeats: 2 },
  { part: "update", name: `update ${MANY} replicas, ${PARALLELISM} at a time`, atMost: 0.3 },
  { part: "replaceKilled", name: "replace a killed task", atMost: 0.2, repeats: 2 },
  { part: "scaleDown", name: `scale from ${MANY} to 1, until the others have stopped`, atMost: 0.3 },
];

/** Loads the images, and starts the prober on a new overlay network. */
async function prepare(rest: Rest, socket: string, dir: string, cleanup: Cleanup): Promise<Operations> {
  for (const archive of [await whoamiImage(), (await loadImage(buildLoad())).archive])
    await rest.post("/images/load", archive);
  // By id: for a name, dockerd would query a registry for each task.
  const id = async (name: string) => (await rest.get<{ Id: string }>(`/images/${name}/json`)).Id;
  await rest.post("/networks/create", { Name: NETWORK, Driver: "overlay" });
  const image = await id("creel-bench-load:latest");
  const service = await createService(rest, {
    name: "probe",
    image,
    args: ["serve", "8080"],
    network: NETWORK,
  });
  const prober = new Prober(
    socket,
    (await runningTask(rest, service)).Status.ContainerStatus!.ContainerID,
    dir,
  );
  cleanup.add("prober", () => prober.end());
  return new Operations(rest, await id("whoami:latest"), prober);
}

/** How fast a service is created, scaled, updated and repaired. */
export const scale: Bench = {
  peers: [],
  needs: ["docker", "runc"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const parts = process.env.CREEL_BENCH_PART?.split(",") ?? ROWS.map(({ part }) => part);
    const unknown = parts.find((part) => !ROWS.some((row) => row.part === part));
    if (unknown !== undefined)
      throw new Error(
        `CREEL_BENCH_PART: ${unknown} is not one of ${ROWS.map(({ part }) => part).join(", ")}`,
      );
    const dir = folder(cleanup);
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    const ours = await prepare(lab.rest("node1"), lab.socket("node1"), dir, cleanup);
    const peer = await startDockerd(join(dir, "d"), cleanup, newestDocker(log));
    await peer.rest.post("/swarm/init", {
      ListenAddr: "0.0.0.0:2377",
      AdvertiseAddr: `${peer.host.address}:2377`,
    });
    const theirs = await prepare(peer.rest, peer.socket, dir, cleanup);
    const measures: Measure[] = [];
    for (const { part, name, atMost, repeats = 1 } of ROWS.filter((row) => parts.includes(row.part))) {
      log(`${rounds * repeats} rounds: ${name}`);
      const samples = await interleave(rounds * repeats, {
        creel: () => ours[part](),
        dockerd: () => theirs[part](),
      });
      const swarm = { name: `${peer.name} (swarm)`, samples: samples.dockerd };
      measures.push(
        measure({ name, unit: "s", better: "less" }, samples.creel, swarm, { of: "ratio", atMost }),
      );
    }
    return measures;
  },
};
