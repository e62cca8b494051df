import { fork } from "node:child_process";
import { join } from "node:path";
import type { ClusterStatus } from "@creel/shared/api/status";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { Cleanup } from "../cleanup.ts";
import { poll } from "../cluster.ts";
import { folder, startCreel } from "../creel.ts";

export const NODES = 50;
export const TASKS = 5_000;
const SERVICES = 50;

/** A real manager, which runs no tasks, with simulated workers. */
export async function startLargeCluster(cleanup: Cleanup): Promise<Lab> {
  const lab = await startCreel(join(folder(cleanup), "c"), 1, 1, cleanup);
  const rest = lab.rest("node1");
  const { address } = lab.node("node1");
  const { JoinTokens } = await rest.get<{ JoinTokens: { Worker: string } }>("/swarm");
  const args = [String(NODES - 1), JoinTokens.Worker, `${address}:2377`, address.replace(/\d+$/, "1")];
  const agents = fork(join(import.meta.dirname, "agents.ts"), args);
  cleanup.add("the agents", () => void agents.kill("SIGKILL"));
  const until = (what: string, isDone: (status: ClusterStatus) => boolean) =>
    poll(what, async () => isDone(await rest.get("/creel/status")) || undefined);
  await until("all nodes", ({ Nodes }) => Nodes.Well === NODES);
  for (let i = 0; i < SERVICES; i++) {
    const stack = `team${1 + Math.floor(i / 5)}`;
    await rest.post("/services/create?resolveImage=never", {
      Name: `${stack}_${["web", "api", "worker", "search", "cache"][i % 5]}`,
      Labels: { "com.docker.stack.namespace": stack },
      TaskTemplate: {
        ContainerSpec: { Image: "simulated:1" },
        Placement: { Constraints: ["node.role==worker"] },
      },
      Mode: { Replicated: { Replicas: TASKS / SERVICES } },
    });
  }
  await until("all tasks", ({ Tasks }) => Tasks.Well === TASKS);
  return lab;
}
