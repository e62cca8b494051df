import assert from "node:assert/strict";
import { featuresOfService, PORT_ADDRESSES } from "@creel/shared/features";
import type { Node, PortConfig, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { checkPortClash } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import {
  aNetwork,
  aNode,
  aPort,
  aService,
  aServiceSpec,
  putNetwork,
  putNode,
  putService,
} from "../support/specs.ts";

const on = (hostIp: string, mode = "ingress"): PortConfig => ({ ...aPort(80, 8080, mode), hostIp });
const publishing = (name: string, ...ports: PortConfig[]): ServiceSpec =>
  aServiceSpec(name, 1, { endpoint: { mode: "vip", ports } });
const clash = (a: PortConfig, b: PortConfig, nodes: Node[] = [aNode("n1")]) =>
  checkPortClash([aService("a", publishing("a", a))], "", publishing("b", b), nodes);

function oldNode(): Node {
  const node = aNode("old");
  return { ...node, description: { ...node.description!, featureLevel: 5 } };
}

describe("one port number", () => {
  for (const [a, b, isRefused] of [
    ["127.0.0.1", "10.0.0.1", false],
    ["127.0.0.1", "::1", false],
    ["127.0.0.1", "127.0.0.1", true],
    ["", "10.0.0.1", true],
    ["::1", "", true],
    ["0.0.0.0", "10.0.0.1", true],
  ] as const)
    it(`on "${a}" and "${b}" is ${isRefused ? "refused" : "published"} for two services`, () => {
      for (const mode of ["ingress", "host"])
        assert.deepEqual(clash(on(a), on(b, mode)), isRefused ? { port: 8080, service: "a" } : undefined);
      const sim = new Sim();
      sim.nodes("n1");
      sim.service("a", publishing("a", on(a, "host")));
      sim.service("b", publishing("b", on(b, "host")));
      sim.run(10_000);
      assert.equal(sim.live("a").length + sim.live("b").length, isRefused ? 1 : 2);
    });

  it("on two addresses needs 0.7.0 on every node, also in the store", () => {
    assert.throws(() => clash(on("127.0.0.1"), on("10.0.0.1"), [oldNode()]), { code: "nodes_outdated" });
    const needs = (...ports: PortConfig[]) =>
      featuresOfService(publishing("a", ...ports)).includes(PORT_ADDRESSES);
    assert.deepEqual(
      [needs(on("::1")), needs(on("127.0.0.1"), on("10.0.0.1")), needs(on("127.0.0.1"))],
      [true, true, false],
    );
    for (const node of [aNode("n1"), oldNode()]) {
      const sim = new Sim();
      sim.apply(putNode(node), putNetwork(aNetwork("w0", "ingress", true)));
      for (const [name, address] of Object.entries({ a: "127.0.0.1", b: "10.0.0.1" }))
        sim.apply(putService(aService(name, publishing(name, on(address)))));
      assert.equal(sim.view.services().length, node.id === "old" ? 1 : 2);
    }
  });
});
