import assert from "node:assert/strict";
import { Cluster, type ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Sim } from "../support/sim.ts";
import { aPort, aServiceSpec, aTaskSpec } from "../support/specs.ts";

const MINUTE = 60_000;

function reboot(sim: Sim, id: string): void {
  sim.kill(id);
  sim.run(30_000);
  sim.revive(id);
}

/** Four replicas on two nodes, of which n2 has just rebooted. */
function gathered(change: Partial<ServiceSpec> = {}, spreadAfter?: number): Sim {
  const sim = new Sim();
  const cluster = Cluster.fromPartial({ id: "c", spec: { taskHistoryLimit: 5, spreadAfter } });
  sim.apply({ kind: { $case: "putCluster", value: { cluster, ifVersion: 0 } } });
  sim.nodes("n1", "n2");
  sim.service("web", aServiceSpec("web", 4, change));
  sim.run(10_000);
  reboot(sim, "n2");
  assert.deepEqual(sim.perNode("web"), { n1: 4 });
  return sim;
}

function after(sim: Sim, ms: number): Record<string, number> {
  sim.run(ms, 2_000);
  return sim.perNode("web");
}

describe("replicas displaced by a reboot", () => {
  it("spread again without downtime once the nodes have been stable for five minutes", () => {
    const sim = gathered();
    assert.deepEqual(after(sim, 4 * MINUTE), { n1: 4 });
    reboot(sim, "n2");
    assert.deepEqual(after(sim, 4 * MINUTE), { n1: 4 });
    sim.onApply = () => assert.ok(sim.live("web").length >= 4);
    assert.deepEqual(after(sim, 2 * MINUTE), { n1: 2, n2: 2 });
  });

  it("follow the cluster's setting", () => {
    assert.deepEqual(after(gathered({}, 10_000), MINUTE), { n1: 2, n2: 2 });
    assert.deepEqual(after(gathered({}, 0), 30 * MINUTE), { n1: 4 });
  });

  it("stay if they cannot overlap, or are tied to their node", () => {
    const mounts = [{ type: "bind", source: "/srv", target: "/srv" }];
    const changes: Partial<ServiceSpec>[] = [
      { labels: { "creel.drain": "stop-first" } },
      { task: aTaskSpec({ container: { image: "whoami:1", mounts } }) },
      { endpoint: { mode: "", ports: [aPort(80, 0, "host")] } },
    ];
    for (const change of changes) assert.deepEqual(after(gathered(change), 11 * MINUTE), { n1: 4 });
  });

  it("stay while the node cannot start them, and spread later", () => {
    const sim = gathered();
    const before = sim.live("web").map(({ id }) => id);
    sim.brokenNodes.set("n2", 0);
    sim.run(7 * MINUTE, 2_000);
    assert.deepEqual(
      sim.live("web").map(({ id }) => id),
      before,
    );
    sim.brokenNodes.clear();
    assert.deepEqual(after(sim, 15 * MINUTE), { n1: 2, n2: 2 });
  });

  it("are the only ones that move: a new node triggers no rebalance", () => {
    const sim = new Sim();
    sim.cluster();
    sim.nodes("n1");
    sim.service("web", aServiceSpec("web", 4));
    sim.run(10_000);
    sim.nodes("n2");
    assert.deepEqual(after(sim, 11 * MINUTE), { n1: 4 });
  });
});
