import assert from "node:assert/strict";
import { type PortConfig, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { fullNetworks } from "../../src/diagnostics/status/full-networks.ts";
import { Sim } from "../support/sim.ts";
import {
  aNetwork,
  aNode,
  aPort,
  aService,
  aServiceSpec,
  aTaskSpec,
  putNetwork,
  putNode,
  putService,
} from "../support/specs.ts";

function onNetwork(target: string) {
  return { task: aTaskSpec({ networks: [{ target, aliases: ["alias"] }] }) };
}

describe("allocator", () => {
  it("allocates adjacent subnets, ingress first, and keeps requested ones", () => {
    const sim = new Sim();
    const requested = aNetwork("w2", "requested");
    sim.apply(
      putNetwork(aNetwork("w1", "one")),
      putNetwork({ ...requested, spec: { ...requested.spec!, subnet: "10.0.1.0/25" } }),
      putNetwork(aNetwork("w0", "ingress", true)),
    );
    sim.settle();
    const { view } = sim;
    assert.deepEqual(
      ["w0", "w1", "w2"].map((id) => view.network(id)!.subnet),
      ["10.0.0.0/24", "10.0.2.0/24", "10.0.1.0/25"],
    );
    assert.ok(view.networks().every(({ vni }) => vni >= 4096));
    assert.equal(new Set(view.networks().map((n) => n.vni)).size, 3);
  });

  it("allocates free published ports from 30000 on, and keeps them in updates", () => {
    const sim = new Sim();
    sim.apply(putNetwork(aNetwork("w0", "ingress", true)));
    const endpoint = { mode: "vip", ports: [aPort(80), aPort(81), aPort(82, 0, "host")] };
    sim.service(
      "a",
      aServiceSpec("a", 0, {
        endpoint: { mode: "vip", ports: [aPort(1, 30_000), aPort(2, 30_001, "host")] },
      }),
    );
    sim.service("b", aServiceSpec("b", 0, { endpoint }));
    sim.settle();
    const ports = () => sim.view.service("b")!.ports.map((p) => p.publishedPort);
    assert.deepEqual(ports(), [30_002, 30_003, 0]);
    sim.service("b", aServiceSpec("b", 0, { endpoint: { mode: "vip", ports: [aPort(81), aPort(80)] } }));
    sim.settle();
    assert.deepEqual(ports(), [30_003, 30_002]);
  });

  it("opens new ports on IPv6, but stored ones without the field only on request", () => {
    const sim = new Sim();
    const publish = (name: string, ...ports: PortConfig[]) => {
      sim.service(name, aServiceSpec(name, 0, { endpoint: { mode: "vip", ports } }));
      sim.settle();
      return sim.view.service(name)?.ports.map(({ ipv6 }) => ipv6 === true);
    };
    sim.apply(putNetwork(aNetwork("w0", "ingress", true)));
    const ports = [aPort(80, 8080)];
    sim.apply(
      putService({ ...aService("old", aServiceSpec("old", 0, { endpoint: { mode: "vip", ports } })), ports }),
    );
    assert.deepEqual(publish("old", aPort(80, 8080)), [false]);
    assert.deepEqual(publish("old", aPort(80, 8080), aPort(81)), [false, false]);
    assert.deepEqual(publish("old", aPort(80, 8081)), [false]);
    assert.deepEqual(publish("old", { ...aPort(80, 8081), ipv6: true }), [true]);
    assert.deepEqual(publish("new", aPort(80), { ...aPort(81, 9000), ipv6: false }), [true, false]);
    // Docker's client drops the field
    assert.deepEqual(publish("new", aPort(80), aPort(81, 9000), aPort(82, 82, "host")), [true, false, true]);
  });

  it("allocates no VIP for dnsrr services, and sets the aliases of tasks", () => {
    const sim = new Sim();
    sim.nodes("n1");
    sim.apply(putNetwork(aNetwork("w1", "net")));
    sim.service("a", aServiceSpec("a", 1, { ...onNetwork("w1"), endpoint: { mode: "dnsrr", ports: [] } }));
    sim.service("b", aServiceSpec("b", 1, onNetwork("w1")));
    sim.run(5_000);
    assert.deepEqual(sim.view.service("a")!.virtualIps, []);
    assert.equal(sim.view.service("b")!.virtualIps.length, 1);
    assert.deepEqual(sim.view.tasksOfService("a")[0]!.attachments[0]!.aliases, ["alias"]);
  });

  it("reports full and missing networks, and continues when an address is released", () => {
    const sim = new Sim();
    sim.nodes("n1");
    const small = aNetwork("w1", "small");
    sim.apply(putNetwork({ ...small, spec: { ...small.spec!, subnet: "10.5.0.0/29" } }));
    const spec = (replicas: number) =>
      aServiceSpec("a", replicas, { ...onNetwork("w1"), endpoint: undefined });
    sim.service("a", spec(6));
    sim.run(5_000);
    assert.equal(sim.live("a").length, 4);
    const stuck = () => sim.view.recordsInState(TaskState.TASK_STATE_NEW).map((t) => t.err);
    assert.deepEqual(new Set(stuck()), new Set(["no address is left on network small (10.5.0.0/29)"]));
    assert.match(fullNetworks(sim.view)[0]!.Summary, /network small uses 6 of its 6 IP addresses/);
    sim.service("a", spec(3));
    sim.run(5_000);
    sim.service("b", aServiceSpec("b", 1, { ...onNetwork("w1"), endpoint: { mode: "dnsrr", ports: [] } }));
    sim.run(5_000);
    assert.equal(sim.live("b").length, 1);
    sim.service("c", aServiceSpec("c", 1, onNetwork("gone")));
    sim.run(5_000);
    assert.deepEqual(stuck(), ["network gone not found"]);
  });

  it("adds a second subnet to an automatically allocated network without moving tasks", () => {
    const sim = new Sim();
    sim.nodes("n1");
    sim.apply(putNetwork(aNetwork("w1", "net")));
    const addresses = () => sim.live("a").map((task) => task.attachments()[0]!.address);
    const scale = (replicas: number) => {
      sim.service("a", aServiceSpec("a", replicas, { ...onNetwork("w1"), endpoint: undefined }));
      sim.run(5_000);
    };
    scale(200);
    assert.equal(sim.view.network("w1")!.secondSubnet, undefined);
    const before = addresses();
    scale(1_000);
    assert.equal(sim.view.network("w1")!.secondSubnet, "10.255.192.0/18");
    assert.equal(new Set(addresses()).size, 1_000);
    assert.deepEqual(
      before.filter((address) => !addresses().includes(address)),
      [],
    );
    assert.deepEqual(fullNetworks(sim.view), []);
  });

  it("allocates addresses of the IP range, except auxiliary ones", () => {
    const sim = new Sim();
    sim.nodes("n1");
    const network = aNetwork("w1", "net");
    const auxAddresses = { first: "10.5.0.8", third: "10.5.0.10" };
    const spec = { ...network.spec!, subnet: "10.5.0.0/24", ipRange: "10.5.0.8/29", auxAddresses };
    sim.apply(putNetwork({ ...network, spec }));
    sim.service("a", aServiceSpec("a", 9, { ...onNetwork("w1"), endpoint: { mode: "dnsrr", ports: [] } }));
    sim.run(5_000);
    assert.equal(sim.view.network("w1")!.gateway, "10.5.0.9");
    assert.deepEqual(
      sim.live("a").flatMap((task) => task.attachments().map(({ address }) => address)),
      ["10.5.0.11", "10.5.0.12", "10.5.0.13", "10.5.0.14", "10.5.0.15"],
    );
  });

  it("tasks on a network with IPv6 avoid nodes without it", () => {
    const sim = new Sim();
    const old = aNode("n2");
    sim.nodes("n1");
    sim.apply(putNode({ ...old, description: { ...old.description!, ipv6: false } }));
    const network = aNetwork("w1", "both");
    sim.apply(putNetwork({ ...network, spec: { ...network.spec!, ipv6: true, subnet6: "fd00::/64" } }));
    sim.service("a", aServiceSpec("a", 4, onNetwork("w1")));
    sim.run(5_000);
    assert.deepEqual(new Set(sim.live("a").map(({ nodeId }) => nodeId)), new Set(["n1"]));
  });

  it("permanently encrypts an earlier release's network once every node supports it", () => {
    const sim = new Sim();
    const old = aNode("n2");
    const { tunnelKey, ...description } = old.description!;
    const withoutKey = { ...old, description: { ...description, tunnelKey: Buffer.alloc(0) } };
    sim.nodes("n1");
    sim.apply(putNode(withoutKey));
    const network = aNetwork("w1", "private");
    sim.apply(putNetwork({ ...network, spec: { ...network.spec!, options: { encrypted: "" } } }));
    const isEncrypted = () => sim.view.network("w1")!.encrypted;
    sim.run(5_000);
    assert.equal(isEncrypted(), false);
    sim.setNode("n2", undefined, { ...description, tunnelKey });
    sim.run(5_000);
    assert.equal(isEncrypted(), true);
    sim.apply(putNode({ ...withoutKey, id: "n3" }));
    sim.service("a", aServiceSpec("a", 6, onNetwork("w1")));
    sim.run(5_000);
    assert.equal(isEncrypted(), true);
    assert.deepEqual(new Set(sim.live("a").map(({ nodeId }) => nodeId)), new Set(["n1", "n2"]));
  });
});
