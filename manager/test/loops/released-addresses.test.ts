import assert from "node:assert/strict";
import { reusedAddresses } from "../../src/diagnostics/status/reused-addresses.ts";
import { ADDRESS_RELEASES } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";

/** A network of 13 addresses, on which `shop` has a virtual IP and four tasks. No task runs on the node `far`. */
function cluster() {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("n1");
  const network = aNetwork("w", "app");
  sim.apply(putNetwork({ ...network, spec: { ...network.spec!, subnet: "10.1.0.0/28" } }));
  const addresses = (id: string) => [
    ...sim.view.service(id)!.virtualIps.map(({ address }) => address),
    ...sim.live(id).map((task) => task.attachments()[0]!.address),
  ];
  const scale = (id: string, replicas: number) => {
    sim.service(
      id,
      aServiceSpec(id, replicas, { task: aTaskSpec({ networks: [{ target: "w", aliases: [] }] }) }),
    );
    sim.run(10_000);
    assert.equal(sim.live(id).length, replicas);
    return addresses(id);
  };
  const known = scale("shop", 4);
  sim.nodes("far");
  const lose = () => sim.kill("far");
  const remove = (serviceId: string) => {
    sim.apply({ kind: { $case: "removeService", value: serviceId } });
    sim.run(10_000);
  };
  const shared = (list: string[]) => list.filter((address) => known.includes(address));
  return { sim, scale, remove, lose, known, shared, addresses };
}

describe("allocator: released addresses", () => {
  it("gives those that a lost node knows to no other service, however often the others are reused", () => {
    const { sim, scale, remove, lose, shared } = cluster();
    // the node is cut off already, but not marked down yet
    remove("shop");
    sim.changeLeader();
    lose();
    sim.run(300_000, 10_000);
    for (const name of ["a", "b", "c", "d"]) {
      assert.deepEqual(shared(scale(name, 7)), []);
      remove(name);
      sim.changeLeader();
    }
    assert.deepEqual(reusedAddresses(sim.view), []);
  });

  it("a slot keeps its own", () => {
    const { sim, lose, known, addresses } = cluster();
    lose();
    for (const { id } of sim.live("shop")) sim.fail(id);
    sim.run(30_000);
    assert.deepEqual(addresses("shop").sort(), known.sort());
  });

  it("reuses the oldest if nothing else is free, and names the node until it returns", () => {
    const { sim, scale, lose, known, shared } = cluster();
    lose();
    const kept = scale("shop", 3);
    scale("shop", 0);
    assert.deepEqual(
      shared(scale("blog", 8)),
      known.filter((address) => !kept.includes(address)),
    );
    assert.match(reusedAddresses(sim.view)[0]!.Summary, /^host-far has lost contact.* network app /);
    sim.revive("far");
    assert.deepEqual(reusedAddresses(sim.view), []);
  });

  it("a slot does not take back an address that a lost node knows as another service's", () => {
    const { sim, scale, remove, lose } = cluster();
    lose();
    scale("shop", 0);
    const blog = scale("blog", 11);
    sim.revive("far");
    lose();
    scale("blog", 10);
    const [free] = blog.filter((address) => !scale("blog", 10).includes(address));
    remove("blog");
    assert.deepEqual(scale("shop", 1).slice(1), [free]);
  });

  for (const [what, end] of [
    ["returns", (sim: Sim) => sim.revive("far")],
    ["is removed", (sim: Sim) => sim.apply({ kind: { $case: "removeNode", value: "far" } })],
  ] as const)
    it(`forgets them when the node ${what}`, () => {
      const { sim, scale, lose } = cluster();
      lose();
      scale("shop", 0);
      sim.run(300_000, 10_000);
      assert.ok(sim.view.of(ADDRESS_RELEASES).size > 0);
      end(sim);
      sim.run(130_000, 10_000);
      assert.equal(sim.view.of(ADDRESS_RELEASES).size, 0);
    });

  it("records nothing while managers of the previous release apply the same log", () => {
    const { sim } = cluster();
    sim.apply({
      kind: {
        $case: "putCluster",
        value: { cluster: { ...sim.view.cluster(), featureLevel: 7 }, ifVersion: 0 },
      },
    });
    sim.fail(sim.live("shop")[0]!.id);
    assert.equal(sim.view.of(ADDRESS_RELEASES).size, 0);
  });
});
