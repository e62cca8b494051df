import assert from "node:assert/strict";
import { systemClock, systemRandom } from "@creel/shared";
import { clusterLevel, FEATURE_LEVEL, isEnabled } from "@creel/shared/features";
import { Snapshot } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  Availability,
  Cluster,
  NodeRole,
  type NodeSpec,
  NodeState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { RaftStatus } from "node-raft-server";
import { requireFeatures } from "../../src/control/features.ts";
import type { DiagnosticContext } from "../../src/diagnostics/causes/problem.ts";
import { detectNodeProblems } from "../../src/diagnostics/status/nodes.ts";
import { LEFT, Store } from "../../src/state/store/mod.ts";
import { encodeSnapshot } from "../../src/state/store/snapshot.ts";
import { proposalFor } from "../support/requests.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aServiceSpec, putNode } from "../support/specs.ts";

const LEVELS = { unsupported: 5, previous: 6, this: FEATURE_LEVEL };
const NEW = { what: "teleporting", level: FEATURE_LEVEL };

describe("the cluster's version", () => {
  let sim: Sim;
  /** A cluster that the previous release has stored, with a manager `a` that is upgraded. */
  beforeEach(() => {
    sim = new Sim();
    const cluster = Cluster.fromPartial({ id: "c", spec: {} });
    sim.apply({ kind: { $case: "putCluster", value: { cluster, ifVersion: 0 } } });
    add("a", "this", "manager");
  });
  function add(id: string, release: keyof typeof LEVELS, role: "manager" | "worker") {
    const node = aNode(id, role === "manager" ? { manager: { raftId: 1, addr: "" } } : {});
    node.description!.featureLevel = LEVELS[release];
    sim.apply(putNode(node));
  }
  const install = (id: string, release: keyof typeof LEVELS) =>
    sim.setNode(id, undefined, { ...sim.view.node(id)!.description!, featureLevel: LEVELS[release] });
  const markDown = (id: string, message = "") =>
    sim.setNode(id, { ...sim.view.node(id)!.status!, state: NodeState.NODE_STATE_DOWN, message });
  function level() {
    sim.settle();
    return clusterLevel(sim.view.cluster());
  }
  const ask = (request: ControlRequest) =>
    proposalFor(request, {
      view: sim.view,
      raft: {} as RaftStatus,
      clock: systemClock,
      random: systemRandom,
    });
  const create = () => ask({ kind: { $case: "createService", value: { spec: aServiceSpec("web", 1) } } });
  function updateNode(id: string, change: Partial<NodeSpec>) {
    const { spec, meta } = sim.view.node(id)!;
    return ask({
      kind: { $case: "updateNode", value: { id, version: meta!.version, spec: { ...spec!, ...change } } },
    });
  }
  const promote = (id: string) => updateNode(id, { role: NodeRole.NODE_ROLE_MANAGER });
  const problems = () =>
    detectNodeProblems({ view: sim.view, now: sim.now } as DiagnosticContext).map(({ Kind }) => Kind);

  it("refuses a canary and its promotion until all nodes are upgraded", () => {
    add("b", "previous", "worker");
    const value = Deploy.fromPartial({ stack: "s", content: {}, canaryPercent: 0 });
    const deploy = () => ask({ kind: { $case: "deploy", value } });
    const promotion = { stack: "s", author: "", number: 0 };
    assert.throws(deploy, { code: "nodes_outdated", message: /a canary release/ });
    assert.throws(() => ask({ kind: { $case: "promoteCanary", value: promotion } }), {
      code: "nodes_outdated",
    });
    install("b", "this");
    sim.settle();
    assert.equal(deploy().id, "s/1");
  });

  it("rises when the last node is upgraded, and never falls", () => {
    add("b", "previous", "manager");
    add("c", "previous", "worker");
    install("b", "this");
    assert.equal(level(), LEVELS.previous);
    install("c", "this");
    assert.equal(level(), LEVELS.this);
    install("c", "previous");
    assert.equal(level(), LEVELS.this);
    assert.deepEqual(problems(), ["node-too-old"]);
    assert.throws(() => promote("c"), { code: "node_too_old", message: /host-c .* install 0\.8\.0/ });
  });

  it("keeps a new feature off until then, and names the nodes to upgrade", () => {
    add("c", "previous", "worker");
    add("b", "previous", "manager");
    sim.settle();
    assert.equal(isEnabled(NEW, sim.view), false);
    assert.throws(() => requireFeatures([NEW], sim.view), {
      code: "nodes_outdated",
      message: /^teleporting needs .*: host-b, host-c$/,
    });
    assert.equal(create().actions.length, 1);
    assert.equal(promote("c").actions.length, 1);
    assert.deepEqual(problems(), []);
    for (const id of ["b", "c"]) install(id, "this");
    sim.settle();
    requireFeatures([NEW], sim.view);
  });

  it("waits for a node that is down, until it is removed", () => {
    add("b", "previous", "worker");
    markDown("b");
    assert.equal(level(), LEVELS.previous);
    sim.apply(...ask({ kind: { $case: "removeNode", value: { id: "b", force: false } } }).actions);
    assert.equal(level(), LEVELS.this);
  });

  it("does not wait for a node that has left", () => {
    add("b", "previous", "worker");
    markDown("b", LEFT);
    assert.equal(level(), LEVELS.this);
  });

  for (const role of ["manager", "worker"] as const)
    it(`does not wait for a ${role} of an unsupported release, which is a problem`, () => {
      add("b", "unsupported", role);
      markDown("b");
      assert.equal(level(), LEVELS.this);
      assert.deepEqual(problems(), ["node-too-old"]);
      assert.equal(create().actions.length, 1);
    });

  it("allows only changes of nodes under a leader of an unsupported release", () => {
    add("b", "unsupported", "manager");
    assert.throws(create, { code: "release_too_old", message: /host-b is older .* client of 0\.7\.0/ });
    updateNode("b", { availability: Availability.AVAILABILITY_DRAIN });
  });

  it("raises the format of snapshots, so that the previous release refuses them", () => {
    add("b", "previous", "worker");
    sim.settle();
    assert.equal(Snapshot.decode(encodeSnapshot(sim.view)).format, 1);
    install("b", "this");
    sim.settle();
    assert.equal(Snapshot.decode(encodeSnapshot(sim.view)).format, 2);
    const restored = new Store();
    restored.restore(encodeSnapshot(sim.view));
    assert.equal(clusterLevel(restored.view().cluster()), LEVELS.this);
  });
});
