import assert from "node:assert/strict";
import { Availability, TaskState, UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { removeNode } from "../../src/control/nodes.ts";
import { serviceVerdicts } from "../../src/diagnostics/status/verdicts.ts";
import { describeOperation } from "../../src/features/data/backups/describe.ts";
import { memberProblems } from "../../src/features/services/members/describe.ts";
import { moveOf } from "../../src/features/volume-inventory/operations.ts";
import { stopNewTasks } from "../../src/orchestration/loops/updater/failures.ts";
import { isLive } from "../../src/state/store/mod.ts";
import { MemberSim } from "./support.ts";

const { AVAILABILITY_ACTIVE: ACTIVE, AVAILABILITY_DRAIN: DRAIN } = Availability;
const images = (sim: MemberSim) =>
  sim
    .live("db")
    .map(({ spec }) => spec.container.image)
    .sort();

describe("members are stopped one at a time", () => {
  it("an update replaces one at a time regardless of its settings, and the primary last", () => {
    const sim = new MemberSim();
    const { homes } = sim;
    sim.promote(3);
    const update = UpdateConfig.fromPartial({ parallelism: 0, order: "start-first" });
    sim.deploy({ image: "db:2", spec: { update } });
    sim.run(60_000);
    assert.deepEqual([sim.stopped, sim.fewest, sim.homes], [[2, 1, 3], 2, homes]);
    assert.equal(sim.view.service("db")?.updateStatus?.state, "completed");
  });

  it("an update keeps its delay, and follows a change of the primary", () => {
    const sim = new MemberSim();
    sim.promote(1);
    sim.deploy({
      image: "db:2",
      spec: { update: UpdateConfig.fromPartial({ parallelism: 1, delay: 60_000 }) },
    });
    sim.run(50_000);
    assert.deepEqual(sim.stopped, [3]);
    sim.promote(2);
    sim.run(200_000);
    assert.deepEqual(sim.stopped, [3, 1, 2]);
  });

  it("an update waits while a member is missing, and says so", () => {
    const sim = new MemberSim();
    sim.promote(1);
    const { homes } = sim;
    sim.kill(sim.member(2).nodeId);
    sim.deploy({ image: "db:2" });
    sim.run(600_000, 5_000);
    assert.deepEqual(sim.stopped, []);
    assert.match(sim.why(), /the update of db-3 waits while db-2 is missing/);
    const [problem] = memberProblems({ view: sim.view, now: sim.now, sources: [] });
    assert.equal(problem?.Summary, "db: the update of db-3 waits while db-2 is missing");
    const [verdict] = serviceVerdicts(sim.view, { serviceIds: [], stack: "" }, sim.now);
    assert.equal(verdict?.MissingMembers?.Text, "db-2 is missing");
    assert.deepEqual(verdict.MissingMembers.NodeIDs.sort(), [homes[1], homes[3]].sort());
    sim.revive(homes[2] ?? "");
    sim.run(60_000);
    assert.deepEqual(
      [sim.stopped, images(sim)],
      [
        [3, 1],
        ["db:2", "db:2", "db:2"],
      ],
    );
  });

  it("a bad version affects only one member, even with failure_action continue, and a good version fixes it", () => {
    const sim = new MemberSim();
    sim.broken.set("db:2", TaskState.TASK_STATE_RUNNING);
    const spec = { update: UpdateConfig.fromPartial({ parallelism: 1, failureAction: "continue" }) };
    sim.deploy({ image: "db:2", spec });
    sim.run(120_000);
    assert.deepEqual(sim.stopped, [3]);
    sim.deploy({ image: "db:3", spec });
    sim.run(120_000);
    assert.deepEqual([images(sim), sim.fewest], [["db:3", "db:3", "db:3"], 2]);
  });

  it("members that are not healthy are replaced together, as each may need the others", () => {
    const sim = new MemberSim(3, { replicas: 0 });
    const stall = () => {
      for (const { id, state } of sim.view.recordsOfService("db"))
        if (state === TaskState.TASK_STATE_STARTING) sim.stalled.add(id);
    };
    sim.onApply = stall;
    sim.deploy();
    sim.run(10_000);
    sim.deploy({ image: "db:2" });
    sim.run(30_000);
    const tasks = sim.view.recordsOfService("db").filter(isLive);
    assert.deepEqual(
      tasks.map(({ spec, state }) => [spec.container.image, state]),
      Array(3).fill(["db:2", TaskState.TASK_STATE_STARTING]),
    );
  });

  it("a probation that fails does not withdraw the members that it has updated", () => {
    const sim = new MemberSim();
    sim.deploy({ image: "db:2" });
    for (let i = 0; i < 100 && images(sim).join() !== "db:1,db:2,db:2"; i++) sim.run(500);
    assert.deepEqual(images(sim), ["db:1", "db:2", "db:2"]);
    assert.deepEqual(
      sim.view.services().flatMap((service) => stopNewTasks(sim.view, service, "all")),
      [],
    );
  });

  it("a second drain waits for the member that the first has stopped", () => {
    const sim = new MemberSim();
    const [first, second] = [sim.member(1).nodeId, sim.member(2).nodeId];
    sim.availability(first, DRAIN);
    sim.run(10_000);
    sim.availability(second, DRAIN);
    sim.run(600_000, 5_000);
    assert.deepEqual(sim.stopped, [1]);
    assert.match(sim.why("node", second), /taking db-2 off host-n\d waits while db-1 is missing/);
    sim.availability(first, ACTIVE);
    sim.run(30_000);
    assert.deepEqual([sim.stopped, sim.fewest], [[1, 2], 2]);
  });

  it("of two drains at once, the same node comes first whichever members it has", () => {
    for (const primary of [1, 2, 3]) {
      const sim = new MemberSim();
      sim.promote(primary);
      const slot = sim.live("db").find(({ nodeId }) => nodeId === "n1")?.slot;
      for (const id of ["n1", "n2"]) sim.availability(id, DRAIN);
      sim.run(60_000);
      assert.deepEqual(sim.stopped, [slot], `with db-${primary} as the primary`);
    }
  });

  it("drains and an update at the same moment take one at a time, also when leaders change", () => {
    const seed = Number(process.env.CREEL_TEST_SEED);
    const sim = new MemberSim(6, { volume: false }, seed);
    sim.lossRate = 0.2;
    const drained = [sim.member(1).nodeId, sim.member(2).nodeId];
    for (const id of drained) sim.availability(id, DRAIN);
    sim.deploy({ image: "db:2", volume: false });
    sim.run(120_000);
    const nodes = new Set(Object.values(sim.homes));
    assert.deepEqual([images(sim), sim.fewest, nodes.size], [["db:2", "db:2", "db:2"], 2, 3], `seed ${seed}`);
    assert.ok(!drained.some((id) => nodes.has(id)), `seed ${seed}`);
  });

  it("a move waits for a missing member, which may start meanwhile", () => {
    const sim = new MemberSim(4);
    const { homes } = sim;
    sim.kill(sim.member(2).nodeId);
    const move = moveOf(sim.view, "data", { from: sim.member(1).nodeId }, sim.now);
    assert.ok(!Object.values(homes).includes(move.toNodeId));
    sim.apply(
      write([OPERATIONS.put({ ...move, id: "1", phase: Phase.PHASE_STOPPING, phaseSince: sim.now })]),
    );
    sim.run(3_600_000, 60_000);
    const current = () => sim.view.of(OPERATIONS).get("1");
    assert.deepEqual(sim.stopped, []);
    assert.equal(current()?.message, "the move of the volume of db-1 waits while db-2 is missing");
    const waits = () => describeOperation(sim.view, current() ?? assert.fail()).WaitsForMember;
    assert.equal(waits(), true);
    sim.revive(homes[2] ?? "");
    sim.run(30_000);
    assert.equal(waits(), undefined);
    assert.deepEqual([sim.stopped, sim.fewest, current()?.phase], [[1], 2, Phase.PHASE_FINISHING]);
  });
});

describe("member placement", () => {
  it("an additional member waits for its own node, and gets its own volume", () => {
    const sim = new MemberSim();
    const { homes } = sim;
    sim.deploy({ replicas: 4 });
    sim.run(10_000);
    assert.deepEqual(sim.homes, homes);
    assert.match(sim.why(), /it needs a node of its own/);
    sim.nodes("n4");
    sim.run(10_000);
    assert.deepEqual(sim.homes, { ...homes, 4: "n4" });
  });

  it("a member whose node was removed by force starts empty on a new one", () => {
    const sim = new MemberSim();
    const { homes } = sim;
    const { nodeId } = sim.member(3);
    sim.nodes("n4");
    sim.kill(nodeId);
    sim.run(30_000);
    assert.deepEqual(Object.keys(sim.homes), ["1", "2"]);
    sim.apply(...removeNode({ id: nodeId, force: true }, { view: sim.view } as never).actions);
    sim.run(30_000);
    assert.deepEqual(sim.homes, { ...homes, 3: "n4" });
  });

  it("the highest slots are removed first, and each gets its data back", () => {
    const sim = new MemberSim(5);
    const { homes } = sim;
    sim.deploy({ replicas: 1 });
    sim.run(10_000);
    assert.deepEqual(sim.homes, { 1: homes[1] });
    sim.deploy();
    sim.run(10_000);
    assert.deepEqual(sim.homes, homes);
  });

  it("a database that gets the label keeps its data as the first member", () => {
    const sim = new MemberSim(3, { replicas: 1, members: undefined });
    const { homes } = sim;
    sim.deploy();
    sim.run(30_000);
    assert.equal(sim.homes[1], homes[1]);
    assert.equal(new Set(Object.values(sim.homes)).size, 3);
  });

  it("replicas that shared a node and a volume are separated", () => {
    const sim = new MemberSim(1, { members: undefined });
    sim.nodes("n2", "n3");
    sim.deploy();
    sim.run(60_000);
    assert.equal(sim.homes[1], "n1");
    assert.equal(new Set(Object.values(sim.homes)).size, 3);
  });
});
