import assert from "node:assert/strict";
import type { Node, PortConfig, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { findPortClash } from "../../src/state/store/mod.ts";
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
const clash = (a: PortConfig, b: PortConfig) =>
  findPortClash([aService("a", publishing("a", a))], "", publishing("b", b), {
    ingressOnly: false,
    view: new Sim().view,
  });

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

  for (const [title, node, isVersioned, stored] of [
    ["is stored", aNode("n1"), false, 2],
    ["is refused in a log from when a node could not tell them apart", oldNode(), false, 1],
    ["is stored beside such a node once the cluster has a version", oldNode(), true, 2],
  ] as const)
    it(`on two addresses ${title}`, () => {
      const sim = new Sim();
      if (isVersioned) sim.cluster();
      sim.apply(putNode(node), putNetwork(aNetwork("w0", "ingress", true)));
      for (const [name, address] of Object.entries({ a: "127.0.0.1", b: "10.0.0.1" }))
        sim.apply(putService(aService(name, publishing(name, on(address)))));
      assert.equal(sim.view.services().length, stored);
    });
});
