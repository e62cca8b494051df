import assert from "node:assert/strict";
import { systemClock, systemRandom } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  Availability,
  NodeRole,
  type NodeSpec,
  NodeState,
  type ServiceSpec,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { NODE_PAUSES } from "@creel/shared/kinds/routes";
import type { RaftStatus } from "node-raft-server";
import type { DiagnosticContext } from "../../src/diagnostics/causes/problem.ts";
import { detectNodeProblems } from "../../src/diagnostics/status/nodes.ts";
import { featureLevelOf } from "../../src/state/replica/features.ts";
import { proposalFor } from "../support/requests.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aServiceSpec, aTaskSpec } from "../support/specs.ts";

const LEVELS = { "0.2.0": 0, "0.3.0": 2, "0.4.0": 3, this: FEATURE_LEVEL };
const TOO_OLD = { code: "release_too_old", message: /^Creel on host-b is older .* client of 0\.4\.0/ };
const pause = write([NODE_PAUSES.put({ id: "a", meta: undefined, until: 1 })]);
const plain = aServiceSpec("web", 1);
const withoutHttp2 = aServiceSpec("site", 1, {
  labels: { "creel.http.hosts": "a.example", "creel.http.http2": "false" },
});

describe("a mixed-release cluster", () => {
  let sim: Sim;
  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
  });
  function add(id: string, release: keyof typeof LEVELS, role: "manager" | "worker") {
    const node = aNode(id, role === "manager" ? { manager: { raftId: 1, addr: "" } } : {});
    node.description!.featureLevel = LEVELS[release];
    sim.apply({ kind: { $case: "putNode", value: { node, ifVersion: 0 } } });
  }
  const setRelease = (id: string, release: keyof typeof LEVELS) =>
    sim.setNode(id, undefined, { ...sim.view.node(id)!.description!, featureLevel: LEVELS[release] });
  const ask = (request: ControlRequest) =>
    proposalFor(request, {
      view: sim.view,
      raft: {} as RaftStatus,
      clock: systemClock,
      random: systemRandom,
    });
  const create = (spec: ServiceSpec) => ask({ kind: { $case: "createService", value: { spec } } });
  function updateNode(id: string, change: Partial<NodeSpec>) {
    const { spec, meta } = sim.view.node(id)!;
    return ask({
      kind: { $case: "updateNode", value: { id, version: meta!.version, spec: { ...spec!, ...change } } },
    });
  }
  const promote = (id: string) => updateNode(id, { role: NodeRole.NODE_ROLE_MANAGER });
  const problems = () =>
    detectNodeProblems({ view: sim.view, now: sim.now } as DiagnosticContext).map(({ Kind }) => Kind);

  it("refuses only what a manager of 0.4.0 lacks, and names it", () => {
    add("a", "this", "manager");
    add("b", "0.4.0", "manager");
    add("c", "0.4.0", "worker");
    create(plain);
    ask(pause);
    assert.throws(() => ask({ kind: { $case: "wakeService", value: "web" } }), /these managers: host-b$/);
    assert.deepEqual(problems(), []);
  });

  it("validates a service option that 0.4.0 has", () => {
    const withMems = (cpusetMems: string) =>
      aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "web", cpusetMems } }) });
    add("a", "0.4.0", "manager");
    create(withMems("0-1,3"));
    assert.throws(() => create(withMems("all")), /CpusetMems all is not a list of numbers/);
  });

  it("promotes a node of 0.4.0 only while it would lose nothing", () => {
    add("a", "this", "manager");
    add("b", "0.4.0", "worker");
    assert.equal(promote("b").actions.length, 1);
    sim.service("site", withoutHttp2);
    assert.throws(() => promote("b"), /http2 needs .* host-b$/);
  });

  it("marks each log entry so that a manager of 0.3.0 stops, and one of 0.4.0 applies it", () => {
    assert.equal(featureLevelOf([pause]), LEVELS["0.4.0"]);
  });

  for (const release of ["0.2.0", "0.3.0"] as const) {
    it(`reports a worker of ${release}, and refuses new services until it is upgraded`, () => {
      add("a", "this", "manager");
      add("b", release, "worker");
      assert.deepEqual(problems(), ["node-too-old"]);
      assert.throws(() => create(plain), TOO_OLD);
      assert.throws(() => promote("b"), TOO_OLD);
      ask(pause);
      setRelease("b", "0.4.0");
      create(plain);
      assert.deepEqual(problems(), []);
    });

    it(`accepts only node changes while a manager runs ${release}`, () => {
      add("a", "this", "manager");
      add("b", release, "manager");
      assert.throws(() => ask(pause), TOO_OLD);
      updateNode("b", { availability: Availability.AVAILABILITY_DRAIN });
    });
  }

  it("ignores the old record of a disconnected node, as after recovery from a backup", () => {
    add("a", "this", "manager");
    add("b", "0.2.0", "manager");
    for (const state of [NodeState.NODE_STATE_UNKNOWN, NodeState.NODE_STATE_DOWN]) {
      sim.setNode("b", { ...sim.view.node("b")!.status!, state });
      create(plain);
      assert.deepEqual(problems(), ["node-down"]);
    }
  });

  it("restarts the tasks of a node that is too old, but gives it no others", () => {
    add("b", "this", "worker");
    sim.service("web", plain);
    sim.run(5000);
    const [first] = sim.live("web");
    setRelease("b", "0.3.0");
    sim.service("other", aServiceSpec("other", 1));
    sim.run(5000);
    assert.equal(sim.live("web")[0]?.id, first!.id);
    assert.match(sim.view.tasksOfService("other")[0]!.status!.err, /older release of Creel on 1 node/);
    sim.fail(first!.id);
    sim.run(30_000);
    const [second] = sim.live("web");
    assert.notEqual(second?.id, first!.id);
    assert.equal(second?.state, TaskState.TASK_STATE_RUNNING);
    setRelease("b", "0.4.0");
    sim.run(5000);
    assert.equal(sim.live("other")[0]?.nodeId, "b");
  });
});
