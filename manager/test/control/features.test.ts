import assert from "node:assert/strict";
import { systemClock, systemRandom } from "@creel/shared";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { Network, NodeDescription, NodeRole, PortConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { defineKind, write } from "@creel/shared/kind";
import type { RaftStatus } from "node-raft-server";
import { proposalFor } from "../../src/requests.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aServiceSpec, aTaskSpec } from "../support/specs.ts";

const anObject = write([defineKind("apple", Network).put(Network.fromPartial({ id: "a" }))]);
const withShmSize = aServiceSpec("web", 2, {
  task: aTaskSpec({ container: { image: "web", shmSize: 1 << 30 } }),
});
const unconfined = aServiceSpec("web", 1, {
  task: aTaskSpec({ container: { image: "web", apparmorDisabled: true } }),
});

describe("a cluster of several releases", () => {
  let sim: Sim;
  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
  });
  function add(id: string, release: "0.1.0" | "0.2.0" | "this", role: "manager" | "worker") {
    const node = aNode(id, role === "manager" ? { manager: { raftId: 1, addr: "" } } : {});
    if (release === "0.2.0") node.description!.featureLevel = 0;
    if (release === "0.1.0") node.description = NodeDescription.fromPartial({ hostname: `host-${id}` });
    sim.apply({ kind: { $case: "putNode", value: { node, ifVersion: 0 } } });
  }
  const ask = (request: ControlRequest) =>
    proposalFor(request, {
      view: sim.view,
      raft: {} as RaftStatus,
      clock: systemClock,
      random: systemRandom,
    });

  it("refuses what a manager would drop, and names the managers", () => {
    add("a", "this", "manager");
    add("b", "0.2.0", "manager");
    add("c", "0.2.0", "worker");
    assert.throws(() => ask(anObject), /newer release of Creel on these managers: host-b$/);
    const create: ControlRequest = { kind: { $case: "createService", value: { spec: unconfined } } };
    assert.throws(() => ask(create), /apparmor=unconfined needs .* host-b$/);
  });

  it("refuses an option of the table that a manager would drop, or whose value is wrong", () => {
    const create = (cpusetMems: string) => {
      const spec = aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "web", cpusetMems } }) });
      return ask({ kind: { $case: "createService", value: { spec } } });
    };
    add("a", "this", "manager");
    create("0-1,3");
    assert.throws(() => create("all"), /CpusetMems all is not a list of numbers/);
    add("b", "0.2.0", "manager");
    assert.throws(() => create("0"), /a set of memory nodes needs .* host-b$/);
  });

  it("publishes on one address only if no node would open all of them", () => {
    const ports = [PortConfig.fromPartial({ targetPort: 80, publishedPort: 80, hostIp: "127.0.0.1" })];
    const spec = aServiceSpec("web", 1, { endpoint: { mode: "", ports } });
    add("a", "0.2.0", "manager");
    add("b", "0.1.0", "worker");
    assert.throws(() => ask({ kind: { $case: "createService", value: { spec } } }), /these nodes: host-b$/);
  });

  it("gives a task only to a node that can run it", () => {
    add("old", "0.1.0", "worker");
    sim.service("web", withShmSize);
    sim.run(5000);
    assert.match(sim.view.tasksOfService("web")[0]!.status!.err, /older release of Creel on 1 node/);
    add("new", "this", "worker");
    sim.run(5000);
    assert.deepEqual(
      sim.live("web").map((task) => task.nodeId),
      ["new", "new"],
    );
  });

  it("promotes an older node only while it would lose nothing", () => {
    add("a", "this", "manager");
    add("b", "0.2.0", "worker");
    const { spec, meta } = sim.view.node("b")!;
    const value = { id: "b", version: meta!.version, spec: { ...spec!, role: NodeRole.NODE_ROLE_MANAGER } };
    assert.equal(ask({ kind: { $case: "updateNode", value } }).actions.length, 1);
    sim.apply(anObject);
    assert.throws(() => ask({ kind: { $case: "updateNode", value } }), /data \(apple\) needs .* host-b$/);
  });
});
