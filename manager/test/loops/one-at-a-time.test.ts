import assert from "node:assert/strict";
import { Availability, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isFinished } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const seed = Number(process.env.CREEL_TEST_SEED);
const NODES = ["a", "b"];

/** A cluster that fails the test as soon as two tasks of its database are meant to run. */
class Database extends Sim {
  constructor(seed = 1) {
    super(seed);
    this.nodes(...NODES);
    this.broken.set("crashes", TaskState.TASK_STATE_STARTING);
    this.broken.set("absent", TaskState.TASK_STATE_PREPARING);
    this.onApply = (view) => {
      const images = view
        .recordsOfService("db")
        .filter((task) => task.desiredState === TaskState.TASK_STATE_RUNNING && !isFinished(task))
        .map(({ spec }) => spec.container!.image);
      assert.ok(images.length <= 1, `seed ${seed}: ${images.join(" and ")} are to run at once`);
    };
  }

  deploy(image: string, { failureAction = "rollback", replicas = 1, constraints = [] as string[] } = {}) {
    const mounts = [{ type: "volume", source: "data", target: "/data" }];
    const task = aTaskSpec({ container: { image, mounts }, placement: { constraints } });
    const update = { parallelism: 1, delay: 0, failureAction, monitor: 5_000, maxFailureRatio: 0, order: "" };
    this.service("db", aServiceSpec("db", replicas, { task, update }));
  }

  get images() {
    return this.live("db").map(({ spec }) => spec.container!.image);
  }
}

describe("a stop-first service runs one task at a time", () => {
  it("when it is updated while its task waits for a node", () => {
    const sim = new Database();
    sim.deploy("v1", { constraints: ["node.labels.disk==ssd"] });
    sim.run(10_000);
    sim.deploy("v2");
    sim.run(30_000);
    assert.deepEqual(sim.images, ["v2"]);
  });

  it("when the restart of a failed version is due while its rollback starts", () => {
    // tasks of the same age are ordered by their random ids
    for (const seed of [1, 2, 3, 4, 5, 6]) {
      const sim = new Database(seed);
      sim.deploy("v1");
      sim.run(10_000);
      sim.deploy("crashes");
      for (let steps = 0; sim.view.service("db")!.updateStatus?.state !== "rollback_started"; steps++) {
        assert.ok(steps < 100, "it is rolled back");
        sim.run(500);
      }
      for (const id of NODES) sim.dead.add(id);
      sim.run(60_000);
      sim.dead.clear();
      sim.run(30_000);
      assert.deepEqual(sim.images, ["v1"]);
    }
  });

  it(`under random events (CREEL_TEST_SEED=${seed})`, () => {
    for (let run = 0; run < (process.env.CREEL_TEST_LONG ? 200 : 10); run++) {
      const sim = new Database(seed + run);
      const pick = <T>(...from: T[]) => from[Math.floor(sim.random.next() * from.length)]!;
      const update = () =>
        sim.deploy(pick("v1", "v2", "crashes", "absent"), {
          failureAction: pick("rollback", "pause", "continue"),
          replicas: pick(0, 1, 1, 1, 1),
        });
      sim.lossRate = pick(0, 0.1);
      for (let step = 0; step < 80; step++) {
        const node = pick(...NODES);
        pick<() => unknown>(
          update,
          update,
          () => (pick(true, false) ? sim.kill(node) : sim.dead.add(node)),
          () => sim.revive(node),
          () => sim.availability(node, pick(0, 0, 1, 2)),
          () => sim.live("db").map(({ id }) => sim.fail(id)),
        )();
        const pause = pick(-1, 0, 500, 2_000, 10_000);
        if (pause >= 0) sim.run(pause);
      }
      for (const id of NODES) {
        sim.availability(id, Availability.AVAILABILITY_ACTIVE);
        sim.revive(id);
      }
      sim.run(30_000);
      sim.deploy("v3");
      sim.run(120_000);
      assert.deepEqual(sim.images, ["v3"], `seed ${seed + run}`);
    }
  });
});
