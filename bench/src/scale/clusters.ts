import { join } from "node:path";
import { whoamiImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { Rest } from "../../../tools/src/rest.ts";
import type { Cleanup } from "../cleanup.ts";
import { createService, runningTask } from "../cluster.ts";
import { folder, startCreel } from "../creel.ts";
import { type DockerPrograms, startDockerd } from "../dockerd.ts";
import { PeerNetwork } from "../host.ts";
import { buildLoad, loadImage } from "../load.ts";
import { NETWORK, Operations } from "./operations.ts";
import { Prober } from "./prober.ts";

/** A cluster with one manager, whoami on all nodes, and a prober on the bench's network. */
export interface Side {
  operations: Operations;
  prober: Prober;
}

/** Its first node is the manager. */
type Nodes = [Node, ...Node[]];
interface Node {
  rest: Rest;
  socket: string;
}

export async function creelOn(count: number, cleanup: Cleanup): Promise<Side & { lab: Lab }> {
  const dir = folder(cleanup);
  const lab = await startCreel(join(dir, "c"), count, 1, cleanup);
  const nodes = lab.nodes.map(({ name }) => ({ rest: lab.rest(name), socket: lab.socket(name) }));
  return { lab, ...(await prepare(nodes as Nodes, dir, cleanup)) };
}

export async function swarmOn(
  count: number,
  programs: DockerPrograms,
  cleanup: Cleanup,
): Promise<Side & { name: string }> {
  const dir = folder(cleanup);
  const network = new PeerNetwork(cleanup);
  const start = (number: number) => startDockerd(join(dir, `d${number}`), cleanup, programs, network);
  const listening = ({ address }: { address: string }) => ({
    ListenAddr: "0.0.0.0:2377",
    AdvertiseAddr: `${address}:2377`,
  });
  const manager = await start(1);
  await manager.rest.post("/swarm/init", listening(manager.host));
  const { JoinTokens } = await manager.rest.get<{ JoinTokens: { Worker: string } }>("/swarm");
  const joining = { RemoteAddrs: [`${manager.host.address}:2377`], JoinToken: JoinTokens.Worker };
  const nodes: Nodes = [manager];
  while (nodes.length < count) {
    const worker = await start(nodes.length + 1);
    await worker.rest.post("/swarm/join", { ...listening(worker.host), ...joining });
    nodes.push(worker);
  }
  return { name: `${manager.name} (swarm)`, ...(await prepare(nodes, dir, cleanup)) };
}

async function prepare(nodes: Nodes, dir: string, cleanup: Cleanup): Promise<Side> {
  const [{ rest, socket }, ...workers] = nodes;
  const whoami = await whoamiImage();
  for (const node of nodes) await node.rest.post("/images/load", whoami);
  await rest.post("/images/load", (await loadImage(buildLoad())).archive);
  // By id: for a name, dockerd would query a registry for each task.
  const id = async (name: string) => (await rest.get<{ Id: string }>(`/images/${name}/json`)).Id;
  const IPAM = { Config: [{ Subnet: "10.77.0.0/16" }] };
  await rest.post("/networks/create", { Name: NETWORK, Driver: "overlay", IPAM });
  const service = await createService(rest, {
    name: "probe",
    image: await id("creel-bench-load:latest"),
    args: ["serve", "8080"],
    network: NETWORK,
    node: (await rest.get<{ Name: string }>("/info")).Name,
  });
  const task = await runningTask(rest, service);
  const prober = new Prober(socket, task.Status.ContainerStatus!.ContainerID, dir);
  cleanup.add("prober", () => prober.end());
  return {
    prober,
    operations: new Operations(
      [rest, ...workers.map((node) => node.rest)],
      await id("whoami:latest"),
      prober,
    ),
  };
}
