import assert from "node:assert/strict";
import {
  Availability,
  type ServiceSpec,
  TaskState,
  UpdateConfig,
  type UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { Probation, type UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import { write } from "@creel/shared/kind";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { allLoops } from "../../src/orchestration/all-loops.ts";
import { isLive, type TaskRecord } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const CORE_LOOPS = ["nodes", "restart", "updater", "replicated", "global", "allocator", "scheduler"];

/** Two replicas of `web:1` on two nodes. No feature's loop runs, so that a test can set the update plan itself. */
class Web extends Sim {
  readonly #spec: ServiceSpec;

  constructor(update: Partial<UpdateConfig> = {}, more: Partial<ServiceSpec> = {}) {
    super(1, () => allLoops().filter(({ name }) => CORE_LOOPS.includes(name)));
    const config = UpdateConfig.fromPartial({ parallelism: 1, monitor: 5_000, ...update });
    this.#spec = aServiceSpec("web", 2, { update: config, rollback: config, ...more });
    this.broken.set("crashes", TaskState.TASK_STATE_RUNNING);
    this.nodes("n1", "n2");
    this.deploy("1", 4_000);
  }

  deploy(image: string, ms = 20_000): void {
    this.service("web", { ...this.#spec, task: aTaskSpec({ ...this.#spec.task, container: { image } }) });
    this.run(ms);
  }

  plan(plan: Partial<UpdatePlan>, ms = 0): void {
    const rollout = Probation.fromPartial({
      id: "web",
      phase: "starting",
      plan: { traffic: "both", ...plan },
    });
    this.apply(write([ROLLOUTS.put(rollout)]));
    this.run(ms);
  }

  get status(): UpdateStatus {
    return this.view.service("web")?.updateStatus ?? assert.fail("there is no update");
  }

  tasks(image: string): TaskRecord[] {
    return this.live("web").filter(({ spec }) => spec.container.image === image);
  }

  /** The update's state, and the images that run. */
  get state(): string {
    const images = this.live("web").map(({ spec }) => spec.container.image);
    return `${this.status.state}: ${images.sort().join(" ")}`;
  }
}

describe("an update with a plan", () => {
  const blueGreen = { startFirst: true, keepsOld: true, isSupervised: true, staysOpen: true };

  it("replaces nothing while it is held, and stays open until the plan ends", () => {
    const web = new Web();
    web.plan({ isHeld: true });
    web.deploy("2");
    assert.equal(web.state, "updating: 1 1");
    web.plan({ staysOpen: true }, 20_000);
    assert.equal(web.state, "updating: 2 2");
    web.plan({}, 1_000);
    assert.equal(web.state, "completed: 2 2");
  });

  it("keeps the old tasks beside the new ones, and then only the one that it names", () => {
    const web = new Web();
    web.plan(blueGreen);
    web.deploy("2");
    assert.equal(web.state, "updating: 1 1 2 2");
    web.plan({ startFirst: true, keptTask: web.tasks("1")[0]?.id ?? "" }, 10_000);
    assert.equal(web.state, "completed: 1 2 2");
  });

  it("stops no old task before its replacement is cleared for traffic", () => {
    const web = new Web();
    const plan = { ...blueGreen, keepsOld: false, needsClearance: true };
    web.plan(plan);
    web.deploy("2");
    assert.equal(web.state, "updating: 1 1 2");
    web.plan({ ...plan, cleared: web.tasks("2").map(({ id }) => id) }, 10_000);
    assert.equal(web.state, "updating: 1 2 2");
  });

  it("leaves the verdict on a crash to its supervisor, and stops the new tasks when that aborts", () => {
    const web = new Web();
    web.plan(blueGreen);
    web.deploy("2", 8_000);
    const { id: taskId } = web.tasks("2").at(-1) ?? assert.fail();
    web.fail(taskId);
    web.run(1_000);
    assert.equal(web.status.state, "updating");
    web.plan({ ...blueGreen, abort: { taskId, text: "returns errors" } as UpdatePlan["abort"] }, 1_000);
    assert.equal(web.state, "paused: 1 1");
    assert.deepEqual([web.status.taskId, web.status.failure], [taskId, "returns errors"]);
  });

  it("has no monitoring period of its own if it is supervised", () => {
    const web = new Web({ monitor: 60_000 });
    web.plan({ isSupervised: true });
    web.deploy("2");
    assert.equal(web.state, "completed: 2 2");
  });
});

describe("an update", () => {
  it("of a global service leaves a paused node's task until the node is active", () => {
    const web = new Web({}, { mode: { $case: "global", value: {} } });
    web.availability("n2", Availability.AVAILABILITY_PAUSE);
    web.deploy("2");
    assert.equal(web.state, "completed: 1 2");
    web.availability("n2", Availability.AVAILABILITY_ACTIVE);
    web.run(20_000);
    assert.equal(web.state, "completed: 2 2");
  });

  it("keeps the old task while the new image is being pulled", () => {
    const web = new Web();
    web.onApply = (view) => {
      for (const { id, state } of view.recordsOfService("web"))
        if (state === TaskState.TASK_STATE_PREPARING) web.stalled.add(id);
    };
    web.deploy("2");
    assert.equal(web.state, "updating: 1 1");
  });

  it("that starts first keeps the old task while no node has capacity for the new one", () => {
    const task = aTaskSpec({ reservations: { memoryBytes: 5 * 2 ** 30 } });
    const web = new Web({ order: "start-first" }, { task });
    web.deploy("2");
    assert.equal(web.state, "updating: 1 1");
  });

  it("replaces the next task as soon as the delay is over", () => {
    const web = new Web({ delay: 10_000 });
    web.deploy("2", 5_000);
    const [first = assert.fail()] = web.tasks("2");
    web.run(60_000, 60_000);
    const second = web.view.recordsOfService("web").findLast(isLive);
    assert.equal(second?.createdAt, first.runningSince + 10_000);
  });

  it("that is paused stays so, even if its tasks recover", () => {
    const web = new Web();
    web.deploy("crashes");
    const { status } = web;
    web.broken.clear();
    web.run(60_000);
    assert.deepEqual([web.state, web.status], ["paused: 1 crashes", status]);
  });

  it("that is rolled back says why", () => {
    const web = new Web({ failureAction: "rollback" });
    web.deploy("crashes");
    assert.equal(web.state, "rollback_completed: 1 1");
    assert.deepEqual([web.status.failure, web.status.insteadOfPause], ["task: non-zero exit (1)", undefined]);
  });

  it("pauses its rollback for good if the old version fails too", () => {
    const web = new Web({ failureAction: "rollback" });
    web.broken.set("1", TaskState.TASK_STATE_RUNNING);
    web.deploy("crashes");
    const { status } = web;
    assert.equal(status.state, "rollback_paused");
    web.broken.clear();
    web.run(60_000);
    assert.deepEqual(web.status, status);
  });
});
