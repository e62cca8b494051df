import assert from "node:assert/strict";
import { Availability, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { explainTask } from "../../src/orchestration/scheduler/mod.ts";
import { Sim } from "../support/sim.ts";
import { aPort, aServiceSpec, aTaskSpec, putService } from "../support/specs.ts";

const GIB = 2 ** 30;
const DATA = { image: "db:1", mounts: [{ type: "volume", source: "data", target: "/data" }] };
const reserving = (gib: number, more = {}) =>
  aTaskSpec({ reservations: { memoryBytes: gib * GIB }, ...more });

/** One node of 8 GiB, filled by `db` and a worker. Two more replicas of the worker wait for room. */
function fullNode(db = {}, taskHistoryLimit = 5): Sim {
  const sim = new Sim();
  sim.cluster(taskHistoryLimit);
  sim.nodes("n1");
  sim.service("db", aServiceSpec("db", 1, { task: reserving(5, { container: DATA }), ...db }));
  sim.run(5_000);
  sim.service("worker", aServiceSpec("worker", 3, { task: reserving(2) }));
  sim.run(5_000);
  assert.deepEqual(running(sim), { db: 1, worker: 1 });
  return sim;
}

const running = (sim: Sim) => ({ db: sim.live("db").length, worker: sim.live("worker").length });

function crash(sim: Sim, exitCode = 1): void {
  sim.fail(sim.live("db")[0]!.id, exitCode);
  sim.run(30_000);
}

/** The node stops its tasks, is down for a minute, and returns. */
function reboot(sim: Sim, meanwhile = () => {}): void {
  sim.setNode("n1", { ...sim.view.node("n1")!.status!, shuttingDown: true });
  const stopped = sim.live("db").map((task) => ({
    taskId: task.id,
    status: { ...task.toTask().status!, state: TaskState.TASK_STATE_SHUTDOWN },
  }));
  sim.storeStatuses("n1", stopped);
  sim.settle();
  sim.kill("n1");
  sim.run(60_000);
  meanwhile();
  sim.revive("n1");
  sim.run(30_000);
}

describe("a slot between two tasks", () => {
  const kinds = {
    "a database": {},
    "a replica without data": { task: reserving(5) },
    "a global service": { mode: { $case: "global", value: {} }, task: reserving(5) },
  };
  for (const [kind, spec] of Object.entries(kinds)) {
    it(`of ${kind} gets its room back after a crash`, () => {
      const sim = fullNode(spec);
      crash(sim);
      assert.deepEqual(running(sim), { db: 1, worker: 1 });
    });

    it(`of ${kind} gets its room back after a reboot, also under a new leader without a task history`, () => {
      const sim = fullNode(spec, 0);
      reboot(sim, () => sim.changeLeader());
      assert.deepEqual(running(sim), { db: 1, worker: 1 });
    });

    it(`of ${kind} gets its room back after a drain that found no other node`, () => {
      const sim = fullNode(spec);
      sim.availability("n1", Availability.AVAILABILITY_DRAIN);
      sim.run(30_000);
      sim.availability("n1", Availability.AVAILABILITY_ACTIVE);
      sim.run(30_000);
      assert.deepEqual(running(sim), { db: 1, worker: 1 });
    });
  }

  it("gets its room back while an earlier task of it is still lost with another node", () => {
    const sim = new Sim();
    sim.nodes("n1", "n2");
    sim.service("db", aServiceSpec("db", 1, { task: reserving(5) }));
    sim.run(5_000);
    sim.kill(sim.live("db")[0]!.nodeId);
    sim.run(30_000);
    sim.service("worker", aServiceSpec("worker", 3, { task: reserving(2) }));
    sim.run(5_000);
    crash(sim);
    assert.deepEqual(running(sim), { db: 1, worker: 1 });
  });

  it("keeps its host port and its named resource", () => {
    for (const needs of [
      { endpoint: { mode: "", ports: [aPort(80, 8080, "host")] } },
      { task: aTaskSpec({ reservations: { generic: { licence: 1 } } }) },
    ]) {
      const sim = new Sim();
      sim.nodes("n1");
      const { status, description } = sim.view.node("n1")!;
      const resources = { ...description!.resources!, named: { licence: { names: ["a"] } } };
      sim.setNode("n1", status, { ...description!, resources });
      for (const name of ["db", "worker"]) {
        sim.service(name, aServiceSpec(name, 1, needs));
        sim.run(5_000);
      }
      crash(sim);
      assert.deepEqual(running(sim), { db: 1, worker: 0 });
    }
  });

  it("holds nothing once it has completed, may not restart, is stopped or is scaled away", () => {
    const withPolicy = (condition: string) => fullNode({ task: reserving(5, { restart: { condition } }) });
    const [completed, failed, stopped, scaled] = [
      withPolicy("on-failure"),
      withPolicy("none"),
      fullNode(),
      fullNode(),
    ];
    crash(completed, 0);
    crash(failed);
    stopped.apply(putService({ ...stopped.view.service("db")!, stopped: true }));
    reboot(scaled, () =>
      scaled.service("db", aServiceSpec("db", 0, { task: reserving(5, { container: DATA }) })),
    );
    for (const sim of [completed, failed, stopped, scaled]) {
      sim.run(30_000);
      assert.deepEqual(running(sim), { db: 0, worker: 3 });
    }
  });

  it("gives its room to waiting tasks when it may no longer run there", () => {
    const moved = fullNode({ task: reserving(5, { placement: { constraints: ["node.labels.x!=1"] } }) });
    reboot(moved, () => moved.labels("n1", { x: "1" }));
    assert.deepEqual(running(moved), { db: 0, worker: 3 });
  });

  it("holds no more than its next task needs", () => {
    const sim = fullNode();
    reboot(sim, () => sim.service("db", aServiceSpec("db", 1, { task: reserving(4, { container: DATA }) })));
    assert.deepEqual(running(sim), { db: 1, worker: 2 });
  });

  it("does not block another slot if their node has returned too small for both", () => {
    const sim = fullNode();
    const { status, description } = sim.view.node("n1")!;
    const resources = { ...description!.resources!, memoryBytes: 6 * GIB };
    sim.service("worker", aServiceSpec("worker", 1, { task: reserving(2) }));
    sim.availability("n1", Availability.AVAILABILITY_DRAIN);
    sim.run(30_000);
    sim.setNode("n1", status, { ...description!, resources });
    sim.availability("n1", Availability.AVAILABILITY_ACTIVE);
    sim.run(30_000);
    assert.equal(running(sim).db + running(sim).worker, 1);
  });

  it("counts in the explanation of other tasks, and not in its successor's", () => {
    const sim = fullNode();
    const fits: Record<string, number> = {};
    sim.onApply = (view) => {
      const pending = view.recordsInState(TaskState.TASK_STATE_PENDING);
      if (!pending.some(({ serviceId }) => serviceId === "db")) return;
      for (const task of pending)
        fits[task.serviceId] = explainTask(view, task.toTask(), sim.now).fitting.length;
    };
    crash(sim);
    assert.deepEqual(fits, { db: 1, worker: 0 });
  });
});
