import assert from "node:assert/strict";
import { TestAgent } from "../harness/agent.ts";
import { TestCluster, until } from "../harness/cluster.ts";
import { replicated } from "../harness/specs.ts";

describe("one manager", () => {
  let cluster: TestCluster;
  const agents: TestAgent[] = [];

  before(async () => {
    cluster = await TestCluster.start(1);
  });
  after(async () => {
    for (const agent of agents) agent.stop();
    await cluster?.stop();
  });

  it("creates a service's tasks, assigns them and sends their endpoints to all nodes", async () => {
    const first = cluster.nodes[0]!;
    agents.push(new TestAgent(first.live.current(), cluster.addrs(), 1));
    agents.push(new TestAgent(await cluster.join("worker"), cluster.addrs(), 2));
    const manager = first.manager;
    const { id } = await manager.control({
      kind: { $case: "createService", value: { spec: replicated("web", 3, [18_080, 80]) } },
    });
    await until("three running tasks", () => {
      const running = manager
        .view()
        .tasksOfService(id)
        .filter((task) => task.status?.state === 512);
      return running.length === 3;
    });
    const ingress = manager.view().ingressNetwork()!;
    await until("three backends on every node", () =>
      agents.every((agent) => agent.received.get(ingress.id)?.balancers.get(id)?.backends.length === 3),
    );
    const balancer = agents[0]!.received.get(ingress.id)!.balancers.get(id)!;
    assert.deepEqual(JSON.parse(JSON.stringify(balancer.ports)), [
      { publishedPort: 18_080, targetPort: 80, protocol: "tcp", address: "", ipv6: true },
    ]);
    const here = agents[0]!.running().length;
    const peers = [...agents[0]!.received.get(ingress.id)!.peers.values()];
    assert.equal(peers.filter((peer) => !peer.node).length, 3 - here);
    assert.equal(peers.filter((peer) => peer.node).length, 1);
    assert.equal(peers[0]!.vtep, "192.0.2.2");
  });

  it("queues the plans of many concurrent deployments", async () => {
    const { manager } = cluster.nodes[0]!;
    const create = (i: number) =>
      manager.plan(async ({ control }) => {
        await control({ kind: { $case: "createService", value: { spec: replicated(`planned${i}`, 1) } } });
      });
    const plans = await Promise.all(Array.from({ length: 100 }, (_, i) => create(i)));
    assert.equal(plans.filter((plan, i) => JSON.stringify(plan).includes(`"planned${i}"`)).length, 100);
  });
});
