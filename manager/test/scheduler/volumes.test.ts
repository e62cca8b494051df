import assert from "node:assert/strict";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { Availability, NodeState, TaskState, UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import type { RaftStatus } from "node-raft-server";
import { FEATURES } from "../../src/all-features.ts";
import { why } from "../../src/diagnostics/why/why.ts";
import { serviceChecks } from "../../src/features/operations/checklist/services.ts";
import { LEFT } from "../../src/state/store/mod.ts";
import { proposalFor } from "../support/requests.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aServiceSpec, aTaskSpec, putNode } from "../support/specs.ts";

const withVolume = (replicas: number, image = "db:1", labels: Record<string, string> = {}) =>
  aServiceSpec("db", replicas, {
    labels,
    task: aTaskSpec({ container: { image, mounts: [{ type: "volume", source: "data", target: "/data" }] } }),
  });

function threeNodes(): Sim {
  const sim = new Sim();
  sim.nodes("n1", "n2", "n3");
  return sim;
}

const nodeOf = (sim: Sim, service = "db") => sim.live(service).map((t) => t.nodeId);
const errors = (sim: Sim) => sim.view.recordsInState(TaskState.TASK_STATE_PENDING).map((t) => t.err);

function request(sim: Sim, kind: ControlRequest["kind"]): string[] {
  const clock = { now: () => sim.now, after: () => assert.fail("nothing waits") };
  const { actions, warnings } = proposalFor(
    { kind },
    { view: sim.view, raft: {} as RaftStatus, clock, random: sim.random },
  );
  sim.apply(...actions);
  return warnings;
}

/** A running database, and the nodes with and without its data. */
function withDatabase() {
  const sim = threeNodes();
  sim.service("db", withVolume(1));
  sim.run(10_000);
  const [home] = nodeOf(sim);
  return { sim, home: home!, other: home === "n1" ? "n2" : "n1" };
}

function removeDatabase(sim: Sim): void {
  sim.apply({ kind: { $case: "removeService", value: "db" } });
  sim.run(5_000);
}

const adopt = (sim: Sim, nodeId: string) =>
  request(sim, { $case: "adoptVolume", value: { name: "data", nodeId } });

function mounting(name: string, replicas: number, sources: string[], constraints: string[] = []) {
  const mounts = sources.map((source) => ({ type: "volume", source, target: `/${source}` }));
  return aServiceSpec(name, replicas, {
    labels: { "com.docker.stack.namespace": "shop" },
    task: aTaskSpec({ container: { image: name, mounts }, placement: { constraints } }),
  });
}

describe("the record of a volume", () => {
  it("outlives the service, and is not misled by an empty volume of that name", () => {
    const { sim, home } = withDatabase();
    removeDatabase(sim);
    for (const id of ["n1", "n2", "n3"]) sim.setVolumes(id, ["data"]);
    sim.kill(home);
    sim.service("again", withVolume(1));
    sim.run(20_000);
    assert.deepEqual(nodeOf(sim, "again"), []);
    sim.revive(home);
    sim.run(20_000);
    assert.deepEqual(nodeOf(sim, "again"), [home]);
  });

  it("begins with the oldest volume of that name", () => {
    for (const order of [
      ["n1", "n2"],
      ["n2", "n1"],
    ]) {
      const sim = threeNodes();
      for (const id of order) {
        sim.setVolumes(id, ["data"]);
        sim.run(2_000);
      }
      sim.service("db", withVolume(1));
      sim.run(10_000);
      assert.deepEqual(nodeOf(sim), [order[0]]);
    }
  });

  it("is kept if the node has too many volumes to report this one", () => {
    const { sim, home } = withDatabase();
    sim.service("db", withVolume(0));
    sim.run(5_000);
    sim.setVolumes(
      home,
      Array.from({ length: 2_000 }, (_, i) => `a${i}`),
    );
    sim.availability(home, Availability.AVAILABILITY_PAUSE);
    sim.service("db", withVolume(1));
    sim.run(10_000);
    assert.match(errors(sim)[0]!, new RegExp(`is on host-${home}$`));
  });

  it("is deleted when the user removes the volume after its service", () => {
    const { sim, home } = withDatabase();
    removeDatabase(sim);
    sim.setVolumes(home, []);
    sim.run(1_000);
    assert.deepEqual(sim.view.volumes(), []);
  });

  it("keeps a task pending if its volume is missing or was recreated, until the user adopts it", () => {
    const { sim, home } = withDatabase();
    sim.service("db", withVolume(0));
    sim.run(5_000);
    sim.setVolumes(home, []);
    sim.service("db", withVolume(1));
    sim.run(10_000);
    assert.match(
      errors(sim)[0]!,
      new RegExp(`has no such volume now: .* creel volume adopt data host-${home}`),
    );
    sim.setVolumes(home, ["data"]);
    sim.run(10_000);
    assert.match(errors(sim)[0]!, /where the volume has since been recreated/);
    adopt(sim, home);
    sim.run(10_000);
    assert.deepEqual(nodeOf(sim), [home]);
    assert.deepEqual(sim.refusals, []);
  });

  it("advises restoring a missing volume, also if another node has a later one of its name", () => {
    const { sim, home, other } = withDatabase();
    sim.service("db", withVolume(0));
    sim.run(5_000);
    sim.setVolumes(other, ["data"]);
    sim.setVolumes(home, []);
    sim.service("db", withVolume(1));
    sim.run(10_000);
    assert.match(
      errors(sim)[0]!,
      new RegExp(
        `creel backup restore data, .* adopt data host-${home}; .*if the data had moved .* adopt data host-${other}$`,
      ),
    );
  });

  it("follows a machine that leaves, is removed and joins again", () => {
    const { sim, home } = withDatabase();
    const { description } = sim.view.node(home)!;
    sim.setNode(home, { state: NodeState.NODE_STATE_DOWN, message: LEFT, addr: "", since: sim.now });
    request(sim, { $case: "removeNode", value: { id: home, force: false } });
    sim.run(20_000);
    assert.match(errors(sim)[0]!, /which was removed from the cluster: rejoin that node/);
    sim.apply(putNode(aNode("n4", { description })));
    sim.run(20_000);
    assert.deepEqual(nodeOf(sim), ["n4"]);
  });

  it("moves by adoption only when no task runs with the volume", () => {
    const { sim, other } = withDatabase();
    assert.throws(() => adopt(sim, other), /in use by service db/);
    sim.service("db", withVolume(0));
    sim.run(5_000);
    adopt(sim, other);
    sim.service("db", withVolume(1));
    sim.run(10_000);
    assert.deepEqual(nodeOf(sim), [other]);
  });

  it("is not made for a node that could not create the task's container", () => {
    const sim = threeNodes();
    sim.brokenNodes.set(withDatabase().home, TaskState.TASK_STATE_PREPARING);
    sim.service("db", withVolume(1));
    sim.run(30_000);
    assert.ok(sim.view.countInState(TaskState.TASK_STATE_REJECTED) > 0);
    assert.deepEqual(
      sim.view.volume("data")!.copies.map((copy) => copy.nodeId),
      nodeOf(sim),
    );
  });
});

describe("after a node was removed by force", () => {
  function removeHome(sim: Sim): string {
    const home = nodeOf(sim)[0] ?? assert.fail("nothing runs");
    sim.kill(home);
    sim.run(30_000);
    request(sim, { $case: "removeNode", value: { id: home, force: true } });
    sim.run(30_000);
    return home;
  }

  it("a task waits for a restore or an adoption", () => {
    const { sim, other } = withDatabase();
    removeHome(sim);
    assert.deepEqual(nodeOf(sim), []);
    assert.match(errors(sim)[0]!, /creel backup restore data.*creel volume adopt data NODE/);
    adopt(sim, other);
    sim.run(10_000);
    assert.deepEqual(nodeOf(sim), [other]);
  });

  it("a global service leaves no record of its volume there", () => {
    const sim = threeNodes();
    sim.service("db", { ...withVolume(1), mode: { $case: "global", value: {} } });
    sim.run(10_000);
    removeHome(sim);
    assert.equal(sim.view.volume("data")!.copies.length, 2);
  });

  it("a task that never got its container starts elsewhere", () => {
    const sim = threeNodes();
    const home = withDatabase().home;
    sim.onApply = (view) => {
      if (view.volume("data")?.copies[0]?.settled !== false || !view.node(home)) return;
      request(sim, { $case: "removeNode", value: { id: home, force: true } });
    };
    sim.service("db", withVolume(1));
    sim.run(30_000);
    assert.deepEqual([sim.view.node(home), nodeOf(sim).length], [undefined, 1]);
  });
});

describe("in a stack of creel up", () => {
  function withStack(externalVolumes: string[] = []): Sim {
    const sim = threeNodes();
    sim.apply(
      write([
        DEPLOYMENTS.put(
          Deployment.fromPartial({ id: "shop/1", stack: "shop", number: 1, state: "completed" }),
        ),
        STACK_RECORDS.put(StackRecord.fromPartial({ id: "shop", externalVolumes })),
      ]),
    );
    return sim;
  }
  const countNodes = (sim: Sim) => new Set(nodeOf(sim, "web")).size;
  const isRisk = (sim: Sim) => serviceChecks(sim.view).some(({ Kind }) => Kind === "split-volume");

  it("a task waits until a node reports its external volume", () => {
    const sim = withStack(["data"]);
    sim.service("db", mounting("db", 1, ["data"]));
    sim.run(10_000);
    assert.match(errors(sim)[0]!, /no node has the external volume data: .*creel volume adopt data NODE/);
    sim.setVolumes("n3", ["data"]);
    sim.run(10_000);
    assert.deepEqual(nodeOf(sim), ["n3"]);
  });

  it("a global service runs only on the nodes that have its external volume", () => {
    const sim = withStack(["data"]);
    sim.setVolumes("n2", ["data"]);
    sim.service("db", { ...mounting("db", 1, ["data"]), mode: { $case: "global", value: {} } });
    sim.run(10_000);
    assert.equal(errors(sim).length, 2);
    assert.match(errors(sim)[0]!, /its node has no external volume data: .*creel volume create data/);
    for (const id of ["n1", "n3"]) sim.setVolumes(id, ["data"]);
    sim.run(10_000);
    assert.deepEqual([errors(sim), nodeOf(sim).sort()], [[], ["n1", "n2", "n3"]]);
  });

  it("an external volume starts empty once it is adopted", () => {
    const sim = withStack(["data"]);
    sim.service("db", mounting("db", 1, ["data"]));
    sim.run(10_000);
    adopt(sim, "n2");
    sim.run(10_000);
    assert.deepEqual(nodeOf(sim), ["n2"]);
  });

  it("replicas share a named volume", () => {
    const sim = withStack();
    sim.service("web", mounting("web", 3, ["uploads", "own-{{.Task.Slot}}"]));
    sim.run(10_000);
    assert.deepEqual([nodeOf(sim, "web").length, countNodes(sim), isRisk(sim)], [3, 1, false]);
  });

  const ONE_EACH: Record<string, (spec: ReturnType<typeof mounting>) => unknown> = {
    "a template": ({ task }) => (task.container.mounts[0]!.source = "uploads-{{.Task.Slot}}"),
    max_replicas_per_node: ({ task }) => (task.placement!.maxReplicas = 1),
    "creel.volumes": ({ labels }) => (labels["creel.volumes"] = "anywhere"),
    "a read-only mount": ({ task }) => (task.container.mounts[0]!.readOnly = true),
    "a global mode": (spec) => (spec.mode = { $case: "global", value: {} }),
  };
  for (const [name, change] of Object.entries(ONE_EACH))
    it(`replicas spread with ${name}`, () => {
      const sim = withStack();
      const spec = mounting("web", 3, ["uploads"]);
      change(spec);
      sim.service("web", spec);
      sim.run(10_000);
      assert.deepEqual([countNodes(sim), isRisk(sim)], [3, false]);
    });

  it("replicas that are split keep their volumes, as a risk", () => {
    const sim = withStack();
    const spec = mounting("web", 2, ["uploads"]);
    spec.task.placement!.maxReplicas = 1;
    sim.service("web", spec);
    sim.run(10_000);
    const before = nodeOf(sim, "web").sort();
    sim.service("web", mounting("web", 2, ["uploads"]));
    sim.run(60_000);
    assert.deepEqual([nodeOf(sim, "web").sort(), countNodes(sim), isRisk(sim)], [before, 2, true]);
  });
});

describe("a scaled service with a volume", () => {
  function scale(sim: Sim, replicas: number, task = {}): string[] {
    const { id, meta, spec } = sim.view.service("db")!;
    const next = { ...withVolume(replicas), labels: spec.labels, task: { ...spec.task, ...task } };
    const warnings = request(sim, {
      $case: "updateService",
      value: { id, version: meta!.version, spec: next, rollback: false },
    });
    sim.run(20_000);
    return warnings.filter((text) => text.includes("start with an empty one"));
  }

  for (const maxReplicas of [0, 1])
    it(`spreads its new replicas with a warning, with at most ${maxReplicas || "any number"} on a node`, () => {
      const { sim, home } = withDatabase();
      const [first] = sim.live("db");
      const warnings = scale(sim, 3, { placement: aTaskSpec({ placement: { maxReplicas } }).placement });
      assert.match(`${warnings}`, new RegExp(`the data of volume data is on host-${home}, and new replicas`));
      assert.deepEqual(sim.perNode("db"), { n1: 1, n2: 1, n3: 1 });
      assert.equal(sim.live("db").find(({ slot }) => slot === 1)?.id, first!.id);
    });

  it("leaves an existing replica with its data while that node is down", () => {
    const { sim, home } = withDatabase();
    sim.kill(home);
    scale(sim, 2);
    assert.deepEqual(
      sim.live("db").map(({ slot }) => slot),
      [2],
    );
    assert.match(errors(sim)[0]!, /which is down/);
  });

  it("stays on one node if another service mounts the volume, or if it only reads", () => {
    const { sim, home } = withDatabase();
    sim.service("reader", { ...withVolume(1), name: "reader" });
    assert.deepEqual([scale(sim, 3), sim.perNode("db")], [[], { [home]: 3 }]);
    const reading = threeNodes();
    const spec = withVolume(1);
    spec.task.container.mounts[0]!.readOnly = true;
    reading.service("db", spec);
    reading.run(10_000);
    assert.deepEqual([scale(reading, 3), new Set(nodeOf(reading)).size], [[], 1]);
  });

  it("starts on the data that a removed service has left", () => {
    const { sim, home } = withDatabase();
    removeDatabase(sim);
    sim.service("again", { ...withVolume(3), name: "again" });
    sim.run(10_000);
    assert.deepEqual(sim.perNode("again"), { [home]: 3 });
  });

  it("keeps a replica on the oldest copy in a scale-down, even one that does not run", () => {
    const { sim, home } = withDatabase();
    scale(sim, 3);
    sim.kill(home);
    sim.run(20_000);
    scale(sim, 1);
    sim.revive(home);
    sim.run(20_000);
    assert.deepEqual(nodeOf(sim), [home]);
  });
});

describe("services that share volumes", () => {
  it("run on one node that suits them all, in whichever order a stack's services are created", () => {
    const sim = threeNodes();
    sim.service("a", mounting("a", 3, ["x"]));
    sim.run(1_000);
    sim.service("b", mounting("b", 1, ["y"]));
    sim.run(1_000);
    sim.service("c", mounting("c", 1, ["x", "y"], ["node.id==n2"]));
    sim.run(10_000);
    assert.deepEqual(
      ["a", "b", "c"].map((id) => sim.perNode(id)),
      [{ n2: 3 }, { n2: 1 }, { n2: 1 }],
    );
  });

  it("get a warning, once, for two tasks that write at the same time", () => {
    const sim = threeNodes();
    const spec = { ...withVolume(2), update: UpdateConfig.fromPartial({ order: "start-first" }) };
    const warnings = request(sim, { $case: "createService", value: { spec } });
    assert.deepEqual(
      warnings.map((text) => /start-first|replicas on one node/.exec(text)?.[0]),
      ["start-first", "replicas on one node"],
    );
    const { id, meta } = sim.view.serviceByName("db")!;
    assert.deepEqual(
      request(sim, { $case: "updateService", value: { id, version: meta!.version, spec, rollback: false } }),
      [],
    );
  });

  it("keep their one task when a drain is cancelled", () => {
    const { sim, home } = withDatabase();
    const [task] = sim.live("db");
    // the replacement is created, and the node is active again before it is scheduled
    sim.availability(home, Availability.AVAILABILITY_DRAIN);
    let cancelled = false;
    sim.onApply = (view) => {
      assert.ok(
        view.recordsOfService("db").filter((t) => t.desiredState === TaskState.TASK_STATE_RUNNING).length < 2,
      );
      if (cancelled || view.recordsOfService("db").length < 2) return;
      cancelled = true;
      sim.availability(home, Availability.AVAILABILITY_ACTIVE);
    };
    sim.run(20_000);
    assert.deepEqual([cancelled, sim.live("db"), sim.view.recordsWaiting()], [true, [task], []]);
  });
});

describe("services with local volumes", () => {
  it("wait for the node that has the data, and return to it", () => {
    const sim = threeNodes();
    sim.service("db", withVolume(1));
    sim.run(10_000);
    const [home] = nodeOf(sim);
    sim.kill(home!);
    sim.run(60_000);
    assert.deepEqual(nodeOf(sim), []);
    const expected = `no suitable node (volume is on another node on 2 nodes; 1 node not available for new tasks): the data of volume data is on host-${home}, which is down: start it; if the machine is lost, restore it with creel backup restore data, or start with an empty volume: creel volume adopt data NODE`;
    assert.deepEqual(errors(sim), [expected]);
    assert.match(
      why({ view: sim.view, now: sim.now, sources: FEATURES }, "service", "db").causes[0]!.text,
      /the data of volume data is on host-/,
    );
    sim.revive(home!);
    sim.run(10_000);
    assert.deepEqual(nodeOf(sim), [home]);
  });

  it("return to volumes whose names have a template", () => {
    const sim = threeNodes();
    const mounts = [{ type: "volume", source: "data-{{.Task.Slot}}", target: "/data" }];
    sim.service("db", aServiceSpec("db", 3, { task: aTaskSpec({ container: { image: "db:1", mounts } }) }));
    sim.run(10_000);
    const places = () =>
      sim
        .live("db")
        .map((t) => `${t.slot} ${t.nodeId}`)
        .sort();
    const before = places();
    assert.equal(before.length, 3);
    sim.kill("n1");
    sim.run(60_000);
    assert.equal(places().length, 2);
    assert.match(errors(sim)[0]!, /the data of volume data-[123] is on host-n1, which is down/);
    sim.revive("n1");
    sim.run(20_000);
    assert.deepEqual(places(), before);
  });

  it("find the data after an update, and from another service", () => {
    const sim = threeNodes();
    sim.service("other", aServiceSpec("other", 2));
    sim.run(5_000);
    sim.service("db", withVolume(1));
    sim.run(10_000);
    const home = nodeOf(sim);
    sim.service(
      "filler",
      aServiceSpec("filler", 1, { task: aTaskSpec({ placement: { constraints: [`node.id==${home[0]}`] } }) }),
    );
    sim.run(5_000);
    sim.service("db", withVolume(1, "db:2"));
    sim.service("backup", { ...withVolume(1), name: "backup" });
    sim.run(30_000);
    assert.deepEqual([nodeOf(sim), nodeOf(sim, "backup")], [home, home]);
  });

  it("keep each replica with its own data", () => {
    const sim = threeNodes();
    sim.service("db", withVolume(3));
    sim.run(10_000);
    const places = () =>
      sim
        .live("db")
        .map((t) => `${t.slot} ${t.nodeId}`)
        .sort();
    const before = places();
    assert.deepEqual(sim.perNode("db"), { n1: 1, n2: 1, n3: 1 });
    sim.kill("n1");
    sim.kill("n2");
    sim.run(20_000);
    sim.revive("n2");
    sim.revive("n1");
    sim.run(20_000);
    assert.deepEqual(places(), before);
  });

  it("move with the label creel.volumes=anywhere, or if they have no named volumes", () => {
    for (const labels of [{ "creel.volumes": "anywhere" }, {}] as Record<string, string>[]) {
      const sim = threeNodes();
      const spec = withVolume(1, "db:1", labels);
      const isCache = "creel.volumes" in labels;
      if (!isCache) spec.task!.container!.mounts[0]!.volumeOptions = { type: "nfs", device: ":/data" };
      sim.service("db", spec);
      sim.run(10_000);
      const home = nodeOf(sim);
      sim.availability(home[0]!, Availability.AVAILABILITY_DRAIN);
      sim.run(10_000);
      assert.equal(nodeOf(sim).length, 1);
      assert.notDeepEqual(nodeOf(sim), home);
    }
  });
});
