import assert from "node:assert/strict";
import { Availability, CauseKind, NodeRole, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isFinished } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aPort, aServiceSpec, aTaskSpec, putNetwork, putNode } from "../support/specs.ts";

const S = TaskState;

function threeNodes(): Sim {
  const sim = new Sim();
  sim.apply(putNetwork(aNetwork("ingress", "ingress", true)));
  sim.nodes("n1", "n2", "n3");
  return sim;
}

const published = { endpoint: { mode: "vip", ports: [aPort(8080, 8080)] } };

describe("all loops together", () => {
  it("start three replicas, one on each node, with VIP and addresses", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3, published));
    sim.run(10_000);
    assert.deepEqual(sim.perNode("web"), { n1: 1, n2: 1, n3: 1 });
    const network = sim.view.network("ingress")!;
    assert.deepEqual([network.subnet, network.gateway], ["10.0.0.0/24", "10.0.0.1"]);
    const service = sim.view.service("web")!;
    assert.equal(service.ports[0]!.publishedPort, 8080);
    const addresses = [
      network.gateway,
      ...sim.view.nodes().map((n) => n.addresses.ingress),
      ...service.virtualIps.map((v) => v.address),
      ...sim.view.tasksOfService("web").flatMap((t) => t.attachments.map((a) => a.address)),
    ];
    assert.equal(addresses.length, 8);
    assert.equal(new Set(addresses).size, 8);
    assert.deepEqual(sim.refusals, []);
  });

  it("scale to six evenly, and down again", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3, published));
    sim.run(10_000);
    const before = sim.live("web").map((t) => t.id);
    sim.service("web", aServiceSpec("web", 6, published));
    sim.run(10_000);
    assert.deepEqual(sim.perNode("web"), { n1: 2, n2: 2, n3: 2 });
    for (const id of before) assert.equal(sim.view.record(id)?.state, S.TASK_STATE_RUNNING);
    sim.service("web", aServiceSpec("web", 2, published));
    sim.run(10_000);
    assert.equal(sim.live("web").length, 2);
    assert.equal(sim.view.recordsOfService("web").length, 2);
    assert.equal(sim.view.service("web")!.updateStatus, undefined);
  });

  it("retry a task with a missing image no faster than the restart policy allows", () => {
    const sim = threeNodes();
    const spec = aServiceSpec("web", 1);
    sim.broken.set(spec.task!.container!.image, S.TASK_STATE_PREPARING);
    let made = 0;
    sim.onApply = (_, changed) => {
      for (const { before } of changed.tasks.values()) if (before === undefined) made++;
    };
    sim.service("web", spec);
    sim.run(60_000);
    assert.ok(made >= 3 && made <= 7, `${made} tasks in a minute`);
  });

  it("replace the tasks of a lost node, and stop the old ones when it comes back", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 6, published));
    sim.run(10_000);
    sim.kill("n2");
    sim.run(10_000);
    assert.deepEqual(sim.perNode("web"), { n1: 3, n3: 3 });
    sim.revive("n2");
    sim.run(10_000);
    assert.equal(sim.live("web").length, 6);
    for (const task of sim.view.recordsOnNode("n2")) assert.ok(isFinished(task), task.id);
  });

  it("drain a node without running fewer replicas at any time", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3, published));
    sim.run(10_000);
    let least = 3;
    sim.onApply = () => {
      least = Math.min(least, sim.live("web").length);
    };
    sim.availability("n1", Availability.AVAILABILITY_DRAIN);
    sim.run(20_000);
    assert.equal(least, 3);
    assert.equal(sim.perNode("web").n1, undefined);
    assert.equal(sim.live("web").length, 3);
  });

  it("move replicas away from a node that no longer meets their constraints, without running fewer", () => {
    const sim = threeNodes();
    for (const id of ["n1", "n2"]) sim.labels(id, { disk: "ssd" });
    const task = aTaskSpec({ placement: { constraints: ["node.labels.disk==ssd"] } });
    sim.service("db", aServiceSpec("db", 2, { task }));
    sim.run(10_000);
    assert.deepEqual(sim.perNode("db"), { n1: 1, n2: 1 });
    let least = 2;
    sim.onApply = () => {
      least = Math.min(least, sim.live("db").length);
    };
    sim.labels("n3", { disk: "ssd" });
    sim.labels("n1", {});
    sim.run(20_000);
    assert.deepEqual(sim.perNode("db"), { n2: 1, n3: 1 });
    assert.equal(least, 2);
    const [moved] = sim.live("db").filter((t) => t.nodeId === "n3");
    assert.equal(moved!.madeBy?.kind, CauseKind.CAUSE_NODE_UNFIT);
    // No other node is left: the tasks wait, as they must not run where they are.
    for (const id of ["n2", "n3"]) sim.labels(id, {});
    sim.run(20_000);
    assert.deepEqual(sim.perNode("db"), {});
  });

  it("move a replica when its node's role or platform no longer fits", () => {
    for (const placement of [
      { constraints: ["node.role==worker"] },
      { platforms: [{ os: "linux", architecture: "amd64" }] },
    ]) {
      const sim = threeNodes();
      sim.service("s", aServiceSpec("s", 1, { task: aTaskSpec({ placement }) }));
      sim.run(10_000);
      const node = sim.view.node(sim.live("s")[0]!.nodeId)!;
      const description = { ...node.description!, platform: { os: "linux", architecture: "arm64" } };
      if (placement.platforms)
        sim.apply({
          kind: {
            $case: "setNodeStatus",
            value: { nodeId: node.id, status: node.status, description, dataPathAddr: "" },
          },
        });
      else sim.apply(putNode({ ...node, spec: { ...node.spec!, role: NodeRole.NODE_ROLE_MANAGER } }));
      sim.run(20_000);
      assert.equal(sim.live("s").length, 1);
      assert.notEqual(sim.live("s")[0]!.nodeId, node.id);
    }
  });

  it("find the one node that can run a task, although the others fail it at once", () => {
    for (const state of [S.TASK_STATE_READY, S.TASK_STATE_STARTING]) {
      const sim = threeNodes();
      // The good node has the most tasks, and is alone in the last zone to be tried.
      sim.service("other", aServiceSpec("other", 3));
      sim.run(5_000);
      for (const id of ["n1", "n2"]) {
        sim.brokenNodes.set(id, state);
        sim.labels(id, { zone: id });
      }
      const task = aTaskSpec({ placement: { spread: ["node.labels.zone"] } });
      sim.service("s", aServiceSpec("s", 2, { task }));
      sim.run(40_000);
      assert.deepEqual(sim.perNode("s"), { n3: 2 });
      assert.ok(sim.view.recordsOfService("s").length <= 6);
    }
  });

  it("restart a failing task with growing delays, and keep a bounded history", () => {
    const sim = threeNodes();
    sim.broken.set("bad", S.TASK_STATE_RUNNING);
    sim.service("web", aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "bad" } }) }));
    sim.run(600_000);
    const tasks = sim.view.recordsOfService("web");
    assert.ok(tasks.length >= 6 && tasks.length <= 7, `${tasks.length} tasks`);
    const starts = tasks.map((t) => t.createdAt).sort((a, b) => a - b);
    assert.ok(starts.at(-1)! - starts.at(-2)! >= 60_000);
  });

  it("restart it no faster without task history", () => {
    const made = (limit: number) => {
      const sim = threeNodes();
      sim.cluster(limit);
      sim.broken.set("bad", S.TASK_STATE_RUNNING);
      const ids = new Set<string>();
      sim.onApply = (view) => {
        for (const { id } of view.recordsOfService("web")) ids.add(id);
      };
      sim.service("web", aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "bad" } }) }));
      sim.run(600_000);
      return { tasks: ids.size, kept: sim.view.recordsOfService("web").length };
    };
    const [none, five] = [made(0), made(5)];
    assert.equal(none.tasks, five.tasks);
    assert.ok(none.tasks > 5 && none.tasks < 20, `${none.tasks} tasks in ten minutes`);
    assert.deepEqual([none.kept <= 2, five.kept > 4], [true, true]);
  });

  it("do not restart a task if the policy forbids it", () => {
    for (const restart of [
      { condition: "none" },
      { condition: "on-failure", maxAttempts: 2, delay: 1_000 },
    ]) {
      const sim = threeNodes();
      sim.broken.set("bad", S.TASK_STATE_RUNNING);
      sim.service(
        "web",
        aServiceSpec("web", 1, { task: aTaskSpec({ container: { image: "bad" }, restart }) }),
      );
      sim.run(300_000);
      assert.equal(sim.view.recordsOfService("web").length, restart.condition === "none" ? 1 : 3);
      assert.equal(sim.live("web").length, 0);
    }
  });

  it("count restarts from the latest update on", () => {
    const sim = threeNodes();
    const restart = { condition: "any", maxAttempts: 1, delaySet: true };
    const spec = (image: string) =>
      aServiceSpec("web", 1, { task: aTaskSpec({ container: { image }, restart }) });
    sim.service("web", spec("one"));
    sim.run(10_000);
    const [first] = sim.live("web");
    sim.service("web", spec("two"));
    sim.fail(first!.id);
    sim.run(10_000);
    const [second] = sim.live("web");
    assert.notEqual(second!.specVersion, first!.specVersion);
    sim.fail(second!.id);
    sim.run(10_000);
    assert.equal(sim.live("web").length, 1);
  });

  it("remove a service's tasks when they have stopped", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3));
    sim.run(10_000);
    sim.apply({ kind: { $case: "removeService", value: "web" } });
    sim.run(5_000);
    assert.equal(sim.view.tasks().length, 0);
  });

  it("remove a service's tasks all at once, including those of its history", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3));
    sim.run(10_000);
    const task = aTaskSpec({ container: { ...aTaskSpec().container!, env: ["A=1"] } });
    sim.service("web", aServiceSpec("web", 3, { task }));
    sim.run(30_000);
    const counts = [sim.view.tasks().length];
    assert.equal(counts[0], 6);
    sim.apply({ kind: { $case: "removeService", value: "web" } });
    for (let i = 0; i < 100; i++) {
      sim.run(50);
      const tasks = sim.view.tasks().length;
      if (tasks !== counts.at(-1)) counts.push(tasks);
    }
    assert.deepEqual(counts, [6, 0]);
  });

  it("run a global service on every matching node, including new ones", () => {
    const sim = threeNodes();
    const task = aTaskSpec({ placement: { constraints: ["node.hostname!=host-n3"] } });
    sim.service("agent", aServiceSpec("agent", 0, { task, mode: { $case: "global", value: {} } }));
    sim.run(10_000);
    assert.deepEqual(sim.perNode("agent"), { n1: 1, n2: 1 });
    sim.nodes("n4");
    sim.availability("n1", Availability.AVAILABILITY_DRAIN);
    sim.run(10_000);
    assert.deepEqual(sim.perNode("agent"), { n2: 1, n4: 1 });
    sim.availability("n1", Availability.AVAILABILITY_ACTIVE);
    sim.run(10_000);
    assert.deepEqual(sim.perNode("agent"), { n1: 1, n2: 1, n4: 1 });
  });

  it("orphan the tasks of a removed node, and replace them", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3));
    sim.run(10_000);
    sim.kill("n1");
    sim.apply({ kind: { $case: "removeNode", value: "n1" } });
    sim.run(10_000);
    assert.equal(sim.live("web").length, 3);
    for (const task of sim.view.recordsOnNode("n1")) assert.equal(task.state, S.TASK_STATE_ORPHANED);
  });

  it("do nothing when nothing changes", () => {
    const sim = threeNodes();
    sim.service("web", aServiceSpec("web", 3, published));
    sim.run(60_000);
    const index = sim.view.index;
    sim.run(3_600_000, 60_000);
    assert.equal(sim.view.index, index);
  });

  it("count more attempts than the history contains", () => {
    const sim = threeNodes();
    const restart = { condition: "any", maxAttempts: 130, delaySet: true };
    const spec = aServiceSpec("web", 1, { task: aTaskSpec({ restart }) });
    sim.broken.set(spec.task!.container!.image, S.TASK_STATE_RUNNING);
    let made = 0;
    sim.onApply = (_, changed) => {
      for (const { before, after } of changed.tasks.values()) if (!before && after) made++;
    };
    sim.service("web", spec);
    sim.run(10 * 3_600_000, 30_000);
    assert.equal(made, 131);
    assert.ok(sim.view.recordsOfService("web").length <= 101);
  });
});
