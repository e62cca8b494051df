import assert from "node:assert/strict";
import {
  Availability,
  type ServiceSpec,
  TaskState,
  UpdateConfig,
  type UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { Rollout, type UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import { Sleep } from "@creel/shared/gen/cluster/v1/sleep.ts";
import { write } from "@creel/shared/kind";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import { FEATURES } from "../../src/all-features.ts";
import { allLoops } from "../../src/leader/all-loops.ts";
import { withMovedPorts } from "../../src/orchestration/loops/readiness/moved-ports.ts";
import { awaitsPorts, isLive, type TaskRecord } from "../../src/state/store/mod.ts";
import { MemberSim } from "../members/support.ts";
import { ListeningCluster } from "../support/listening-cluster.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aPort, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";

const CORE_LOOPS = ["nodes", "restart", "updater", "replicated", "global", "allocator", "scheduler"];

/** Two replicas of `web:1` on two nodes. No feature's loop runs, so that a test can set the update plan itself. */
class Web extends Sim {
  readonly #spec: ServiceSpec;

  constructor(update: Partial<UpdateConfig> = {}, more: Partial<ServiceSpec> = {}) {
    super(1, () => allLoops(FEATURES).filter(({ name }) => CORE_LOOPS.includes(name)));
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
    const rollout = Rollout.fromPartial({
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

  it("rolls back with the error of the task that its supervisor names", () => {
    const web = new Web({ failureAction: "rollback" });
    web.plan(blueGreen);
    web.deploy("2", 8_000);
    const { id: taskId } = web.tasks("2")[0] ?? assert.fail();
    web.fail(taskId, 3);
    web.plan({ ...blueGreen, abort: { taskId, text: "" } as UpdatePlan["abort"] }, 1_000);
    assert.deepEqual([web.status.state, web.status.failure], ["rollback_started", "task: non-zero exit (3)"]);
  });

  it("lets old tasks stop without draining only once all new ones serve", () => {
    const causeAfter = (plan: Partial<UpdatePlan>, last: Partial<UpdatePlan>) => {
      const web = new Web();
      const old = web.tasks("1");
      web.plan(plan);
      web.deploy("2");
      web.plan({ startFirst: true, ...last });
      return old
        .flatMap(({ id }) => web.view.record(id)?.stoppedBy ?? [])
        .map((cause) => cause.wasOutOfRotation);
    };
    assert.deepEqual(causeAfter(blueGreen, { oldWasOutOfRotation: true }), [true, true]);
    assert.deepEqual(causeAfter(blueGreen, {}), [undefined, undefined]);
    assert.deepEqual(causeAfter({ startFirst: true, oldWasOutOfRotation: true }, {}), [undefined, true]);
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

  it("of a sleeping service begins although there is no task to replace", () => {
    const web = new Web({}, { mode: { $case: "replicated", value: { replicas: 0 } } });
    const specVersion = web.view.service("web")?.specVersion;
    web.apply(write([SLEEPS.put(Sleep.fromPartial({ id: "web", phase: "asleep", specVersion }))]));
    web.deploy("2");
    assert.equal(web.status.state, "updating");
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
    assert.equal(web.status.portTrial, undefined);
    assert.deepEqual([web.status.failure, web.status.insteadOfPause], ["task: non-zero exit (1)", undefined]);
  });

  it("that is a restart pauses instead of rolling back to an earlier version", () => {
    const web = new Web({ failureAction: "rollback" });
    web.deploy("crashes", 0);
    const value = { serviceId: "web", status: { ...web.status, restart: true } };
    web.apply({ kind: { $case: "setUpdateStatus", value } });
    web.run(20_000);
    assert.equal(web.state, "paused: 1");
  });

  it("pauses its rollback for good if the old version fails too", () => {
    const web = new Web({ failureAction: "rollback", monitor: 60_000 });
    web.deploy("2");
    web.broken.set("1", TaskState.TASK_STATE_RUNNING);
    web.fail(web.tasks("2")[0]?.id ?? assert.fail());
    web.run(20_000);
    const { status } = web;
    assert.equal(web.state, "rollback_paused: 2");
    web.broken.clear();
    web.run(60_000);
    assert.deepEqual(web.status, status);
  });
});

describe("an update whose new task listens only on localhost", () => {
  /** Returns the status once the update has failed, and for how long the new task had run by then. */
  function failure(replicas: number, mode = "ingress"): [UpdateStatus, number] {
    const sim = new ListeningCluster();
    sim.listens.set("1", { open: [80] }).set("2", { loopback: [80] });
    sim.apply(putNetwork(aNetwork("w0", "ingress", true)));
    const endpoint = { mode: "", ports: [aPort(80, 8080, mode)] };
    const deploy = (image: string) =>
      sim.service(
        "web",
        aServiceSpec("web", replicas, { endpoint, task: aTaskSpec({ container: { image } }) }),
      );
    const newTask = () => sim.view.recordsOfService("web").find(awaitsPorts);
    deploy("1");
    sim.run(4_000);
    deploy("2");
    sim.runUntil(() => newTask() !== undefined);
    const since = newTask()?.statusAt ?? 0;
    let result: [UpdateStatus, number] | undefined;
    sim.onApply = (view) => {
      const status = view.service("web")?.updateStatus;
      if (status && status.state !== "updating") result ??= [status, sim.now - since];
    };
    sim.run(60_000, 60_000);
    return result ?? assert.fail("the update has not failed");
  }

  it("rolls back after 45 s instead of pausing, if the port is down", () => {
    const [{ state, insteadOfPause, failure: cause }, ms] = failure(1);
    assert.deepEqual([state, insteadOfPause, ms], ["rollback_started", true, 45_000]);
    assert.match(cause ?? "", /localhost|127\.0\.0\.1/);
  });

  it("rolls back if that leaves one node's host-mode port down", () =>
    assert.equal(failure(2, "host")[0].state, "rollback_started"));

  it("pauses after 45 s if another replica serves the port", () => {
    const [{ state, portTrial, taskId }, ms] = failure(2);
    assert.equal(portTrial?.taskId, taskId);
    assert.deepEqual([state, ms], ["paused", 45_000]);
  });
});

describe("an update of a route's port, on which no task listens,", () => {
  it("pauses, and the next update still has to serve that port", () => {
    const sim = new ListeningCluster();
    sim.listens.set("whoami:1", { open: [80] });
    const routed = (port: string) =>
      aServiceSpec("web", 1, { labels: { "creel.http.hosts": "web.internal", "creel.http.port": port } });
    const service = sim.service("web", routed("80"));
    sim.run(4_000);
    const updateStatus = withMovedPorts(sim.view, service, routed("81"), sim.now, undefined);
    const value = { service: { ...service, spec: routed("81") }, ifVersion: 0, updateStatus };
    sim.apply({ kind: { $case: "putService", value } });
    sim.run(2_000);
    const { state, portTrial } = sim.view.service("web")?.updateStatus ?? {};
    assert.deepEqual([state, portTrial?.ports], ["paused", [81]]);
  });
});

describe("an update of members", () => {
  it("creates no successor for a member whose turn has not come", () => {
    const sim = new MemberSim();
    sim.kill(sim.member(2).nodeId);
    sim.deploy({ image: "db:2" });
    sim.run(600_000, 20_000);
    const successors = sim.view.recordsOfService("db").filter(({ spec }) => spec.container.image === "db:2");
    assert.deepEqual([...new Set(successors.map(({ slot }) => slot))], [2]);
  });

  it("replaces the member of a drained node only once, on another node", () => {
    const sim = new MemberSim(4, { volume: false });
    const { nodeId } = sim.member(1);
    sim.availability(nodeId, Availability.AVAILABILITY_DRAIN);
    sim.deploy({ image: "db:2", volume: false });
    sim.run(40_000);
    assert.deepEqual([sim.stopped, sim.fewest, sim.view.recordsOfService("db").length], [[1, 3, 2], 2, 6]);
  });
});
