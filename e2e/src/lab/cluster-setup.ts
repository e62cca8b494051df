import { sendRequests } from "../../../tools/src/demo/requests.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { isUp } from "../../../tools/src/lab/state.ts";

import { nodesBy } from "../faults/faults.ts";
import { until } from "../wait.ts";

/** Starts the hosts that a test has killed. */
export async function restartLostNodes(lab: Lab): Promise<void> {
  await Promise.all(lab.nodes.filter((node) => !isUp(node)).map(({ name }) => lab.restart(name)));
}

/** Makes every node leave its cluster, if it is in one. */
export async function leaveCluster(lab: Lab): Promise<void> {
  await restartLostNodes(lab);
  for (const { name } of lab.nodes.toReversed()) {
    const { Swarm } = await lab.rest(name).get<{ Swarm: { LocalNodeState: string } }>("/info");
    if (Swarm.LocalNodeState !== "inactive") await lab.rest(name).post("/swarm/leave?force=1");
  }
}

const addressesOf = (lab: Lab, node: string) => ({
  ListenAddr: "0.0.0.0:2377",
  AdvertiseAddr: `${lab.node(node).address}:2377`,
});

/** Creates a cluster on node1, and joins the `others` with their roles. */
export async function createCluster(
  lab: Lab,
  others: Record<string, "manager" | "worker"> = {},
): Promise<void> {
  await lab.rest("node1").post("/swarm/init", addressesOf(lab, "node1"));
  for (const [node, role] of Object.entries(others)) await joinCluster(lab, node, role);
  await nodesReady(lab, 1 + Object.keys(others).length);
}

/** Joins a node to the cluster of node1. */
export async function joinCluster(lab: Lab, node: string, role: "manager" | "worker"): Promise<void> {
  const { JoinTokens } = await lab
    .rest("node1")
    .get<{ JoinTokens: { Manager: string; Worker: string } }>("/swarm");
  await lab.rest(node).post("/swarm/join", {
    ...addressesOf(lab, node),
    RemoteAddrs: [addressesOf(lab, "node1").AdvertiseAddr],
    JoinToken: role === "manager" ? JoinTokens.Manager : JoinTokens.Worker,
  });
}

/** Waits until `count` nodes are ready, and the managers among them reachable. */
export async function nodesReady(lab: Lab, count = lab.nodes.length): Promise<void> {
  await until(`${count} ready nodes`, async () => {
    const ready = [...(await nodesBy(lab, "node1")).values()].filter(
      ({ Spec, Status, ManagerStatus }) =>
        Status.State === "ready" && (Spec.Role === "worker" || ManagerStatus?.Reachability === "reachable"),
    );
    return ready.length === count;
  });
}

/** Waits until all replicas of a whoami service answer on the published port of every node. */
export async function replicasAnswer(lab: Lab, port: number, replicas: number): Promise<void> {
  for (const node of lab.nodes)
    await until(`${replicas} replicas answer through ${node.name}`, async () => {
      const { failed, tasks } = await sendRequests([node], port, 2 * replicas);
      return failed === 0 && tasks.size === replicas;
    });
}
