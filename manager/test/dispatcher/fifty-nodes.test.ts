import assert from "node:assert/strict";
import { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { fullNetworks } from "../../src/diagnostics/status/full-networks.ts";
import { AssignmentTracker } from "../../src/dispatcher/assignments.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { fullChange } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aPort, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";

const STACKS = ["a", "b", "c", "d", "e"];

/** Fifty nodes, and five stacks with a network and a published service each, with default settings. */
function cluster() {
  const sim = new Sim();
  sim.cluster();
  sim.nodes(...Array.from({ length: 50 }, (_, i) => `n${i}`));
  sim.apply(putNetwork(aNetwork("ingress", "ingress", true)));
  for (const id of STACKS) sim.apply(putNetwork(aNetwork(id, id)));
  const deploy = (id: string, replicas: number, image = "app:1") =>
    sim.service(
      id,
      aServiceSpec(id, replicas, {
        task: aTaskSpec({ container: { image }, networks: [{ target: id }] }),
        endpoint: { mode: "vip", ports: [aPort(80)] },
        update: UpdateConfig.fromPartial({ order: "start-first", parallelism: 0 }),
      }),
    );
  const live = () => STACKS.flatMap((id) => sim.live(id));
  const addresses = () => live().flatMap((task) => task.attachments().map(({ address }) => address));
  return { sim, deploy, live, addresses };
}

describe("fifty nodes with 5,000 tasks that publish ports", () => {
  it("have addresses, also for an update and lost nodes, and the first tasks keep theirs", () => {
    const { sim, deploy, live, addresses } = cluster();
    for (const id of STACKS) deploy(id, 20);
    sim.run(4_000);
    assert.equal(sim.view.network("ingress")?.secondSubnet, undefined);
    const first = addresses();
    for (const id of STACKS) deploy(id, 1_000);
    sim.run(4_000);
    assert.equal(new Set(addresses()).size, 2 * 5_000);
    assert.ok(new Set(first).isSubsetOf(new Set(addresses())));

    for (const id of STACKS) deploy(id, 1_000, "app:2");
    sim.run(6_000);
    for (let i = 0; i < 5; i++) sim.kill(`n${i}`);
    sim.run(12_000, 1_000);
    const updated = live().filter(
      ({ spec, nodeId }) => spec.container?.image === "app:2" && !sim.dead.has(nodeId),
    );
    assert.equal(updated.length, 5_000);
    assert.equal(new Set(addresses()).size, 2 * 5_000);
    assert.deepEqual(fullNetworks(sim.view), []);
  });

  it("fit into one message to a node, and one more task takes under a kilobyte", () => {
    const { sim, deploy } = cluster();
    for (const id of STACKS) deploy(id, 1_000);
    sim.run(4_000);
    const endpoints = new Endpoints();
    endpoints.apply(fullChange(sim.view.index, sim.now), sim.view);
    sim.onApply = (view, changed) => endpoints.apply(changed, view);
    const tracker = new AssignmentTracker("n7");
    const next = () => tracker.next(sim.view, endpoints) ?? assert.fail("nothing is sent");
    const sizeOf = (message: Assignments) => Assignments.encode(message).finish().length;
    assert.ok(sizeOf(next()) < 2e6, "a message may have 64 MB");
    deploy("a", 1_001);
    sim.run(4_000);
    const change = next();
    assert.deepEqual(
      change.backendChanges.map(({ set }) => set.length),
      [1, 1],
    );
    assert.ok(sizeOf(change) < 1_000, `${sizeOf(change)} bytes`);
  });
});
