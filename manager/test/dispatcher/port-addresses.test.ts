import assert from "node:assert/strict";
import type { PortConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { PublishedPort } from "@creel/shared/gen/engine/v1/network.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aNode, aPort, aServiceSpec, aTaskSpec, putNetwork, putNode } from "../support/specs.ts";

class Cluster extends Sim {
  readonly #endpoints = new Endpoints();

  constructor() {
    super();
    this.onApply = (view, changes) => void this.#endpoints.apply(changes, view);
    const six = aNetwork("six", "six");
    this.apply(
      putNode(aNode("n1")),
      putNetwork(aNetwork("in", "ingress", true)),
      putNetwork(aNetwork("four", "four")),
    );
    this.apply(putNetwork({ ...six, spec: { ...six.spec, ipv6: true, subnet6: "fd00::/64" } }));
  }

  publish(name: string, network: string, ...ports: Partial<PortConfig>[]): PublishedPort[] {
    const endpoint = { mode: "vip", ports: ports.map((port) => ({ ...aPort(80, 8080), ...port })) };
    this.service(
      name,
      aServiceSpec(name, 1, { endpoint, task: aTaskSpec({ networks: [{ target: network }] }) }),
    );
    this.run(20_000);
    return this.sent(name);
  }

  sent(name: string): PublishedPort[] {
    const balancers = this.#endpoints.table("in")?.delta("n1", undefined)?.set;
    return balancers?.find(({ id }) => id === name)?.ports ?? [];
  }
}

describe("the ports that nodes are sent", () => {
  it("lead IPv6 visitors to tasks that have IPv6", () => {
    const cluster = new Cluster();
    const flags = (ports: PublishedPort[]) => ports.map(({ ipv6Backends }) => ipv6Backends ?? false);
    assert.deepEqual(flags(cluster.publish("a", "four", {})), [false]);
    assert.deepEqual(flags(cluster.publish("a", "six", {}, { publishedPort: 81, ipv6: false })), [
      true,
      false,
    ]);
  });

  it("are closed on an older node that would fail on their address, or mix two services", () => {
    const cluster = new Cluster();
    const views = (ports: PublishedPort[]) =>
      ports.map((port) => [`${port.address}:${port.publishedPort}`, port.socketAddress]);
    assert.deepEqual(views(cluster.publish("a", "four", { hostIp: "10.9.0.1" })), [
      ["10.9.0.1:8080", undefined],
    ]);
    assert.deepEqual(
      views(cluster.publish("b", "four", { hostIp: "127.0.0.1" }, { hostIp: "::1", publishedPort: 81 })),
      [
        ["127.0.0.1:0", "127.0.0.1:8080"],
        ["127.0.0.1:0", "[::1]:81"],
      ],
    );
  });
});
