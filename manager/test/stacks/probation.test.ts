import assert from "node:assert/strict";
import { Availability, TaskError, TaskListeners, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { FEATURES } from "../../src/all-features.ts";
import { DryRun } from "../../src/leader/plan/dry-run.ts";
import { servingTasks } from "../../src/state/feature-state/mod.ts";
import { HandClock } from "../support/hand-clock.ts";
import { Cluster, service } from "./cluster.ts";

type Options = NonNullable<Parameters<typeof service>[2]>;
const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);
/** With this seed, the rollback is stored, and the failure of the deployment is not. */
const LOSES_LEADER_IN_UNDO = 503540378;
const GIB = 2 ** 30;
const replicas = (count: number): Options => ({ mode: { $case: "replicated", value: { replicas: count } } });
const web = (version: number, more: Options = {}) =>
  service("web", `web:${version}`, {
    labels: { "com.docker.stack.namespace": "s", "creel.http.hosts": "shop.internal" },
    ...replicas(2),
    ...more,
  });
const reserving = (gib: number): Options => ({ task: { reservations: { memoryBytes: gib * GIB } } });

class Site extends Cluster {
  /** The images of the tasks that get traffic. */
  serving(key = "web"): string {
    const tasks = servingTasks(this.view, this.view.serviceByName(`s_${key}`)!);
    return tasks
      .map(({ spec }) => spec.container!.image)
      .sort()
      .join(" ");
  }
  onProbation(services: Parameters<Cluster["start"]>[0]): void {
    this.start(services);
    this.runUntil(() => this.last.probationUntil > 0);
  }
  finish(): void {
    this.runUntil(() => hasEnded(this.last));
    this.run(20_000);
    assert.equal(this.view.of(ROLLOUTS).size, 0);
  }
  /** Holds the site's next task in startup, with this error. */
  stallNext(errCode: TaskError, listeners?: TaskListeners): void {
    const starting = () => this.tasks("web").find(({ state }) => state === TaskState.TASK_STATE_STARTING);
    this.runUntil(() => starting() !== undefined);
    const task = starting()!;
    this.stalled.add(task.id);
    const status = {
      ...task.toTask().status!,
      err: "it listens on port 81",
      errCode,
      ...(listeners && { listeners }),
    };
    this.apply({
      kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates: [{ taskId: task.id, status }] } },
    });
  }
  failNew(key: string, image: string): void {
    this.fail(this.running(key).find(({ spec }) => spec.container!.image === image)!.id);
  }
}

describe("a probation", () => {
  const agent = (version: number) => [
    service("agent", `agent:${version}`, { mode: { $case: "global", value: {} } }),
  ];

  for (const [lost, state, image] of [
    ["ab", "completed", "agent:2"],
    ["abc", "failed", "agent:1"],
  ] as const)
    it(`of a global service has ${state} if ${lost.length} of its 3 nodes are lost`, () => {
      const sim = new Site();
      sim.up(agent(1));
      sim.onProbation(agent(2));
      for (const node of lost) sim.kill(node);
      sim.finish();
      assert.equal(sim.last.state, state);
      for (const node of lost) sim.revive(node);
      sim.run(30_000);
      assert.equal(sim.images("agent"), `${image} ${image} ${image}`);
    });

  for (const when of ["before", "during"])
    it(`of a global service says that it is untested on a node that was lost ${when} it`, () => {
      const sim = new Site();
      assert.equal(sim.up(agent(1)).steps[0]!.note, "");
      if (when === "during") sim.onProbation(agent(2));
      sim.kill("b");
      sim.run(30_000);
      if (when === "before") sim.start(agent(2));
      sim.finish();
      assert.equal(sim.last.state, "completed");
      assert.match(sim.last.steps[0]!.note, /^the new version is untested on \S*b \(down\)$/);
    });

  for (const labels of [{}, { "creel.http.hosts": "agent.internal" }])
    it(`of a global service ${Object.keys(labels).length > 0 ? "with" : "without"} a route leaves a paused node its task until it is active`, () => {
      const sim = new Site();
      const stack = (version: number) => [
        service("agent", `agent:${version}`, {
          mode: { $case: "global", value: {} },
          labels: { "com.docker.stack.namespace": "s", ...labels },
        }),
      ];
      sim.up(stack(1));
      sim.availability("b", Availability.AVAILABILITY_PAUSE);
      const { state, steps } = sim.up(stack(2));
      assert.deepEqual([state, sim.serving("agent")], ["completed", "agent:1 agent:2 agent:2"]);
      assert.match(steps[0]!.note, /untested on \S*b \(paused\)/);
      sim.availability("b", Availability.AVAILABILITY_ACTIVE);
      sim.run(30_000);
      assert.equal(sim.serving("agent"), "agent:2 agent:2 agent:2");
    });

  it("of a global service names its nodes if all were down before", () => {
    const sim = new Site();
    sim.up(agent(1));
    for (const node of "abc") sim.kill(node);
    sim.run(60_000);
    assert.match(sim.up(agent(2)).steps[0]!.note, /untested on \S*a \(down\), \S*b \(down\), /);
  });

  it("reports that no task was tested if the old tasks take longer to stop", () => {
    const sim = new Site();
    sim.up([web(1)]);
    const old = sim.tasks("web").map(({ id }) => id);
    for (const id of old) sim.stalled.add(id);
    sim.start([web(2, replicas(0))]);
    sim.run(30_000);
    for (const id of old) sim.stalled.delete(id);
    sim.finish();
    assert.match(sim.last.steps[0]!.note, /untested/);
  });

  it("reports that no task was tested, and runs when a deployment starts the first", () => {
    const sim = new Site();
    assert.match(sim.up([web(1, replicas(0))]).steps[0]!.note, /untested/);
    sim.onProbation([web(1)]);
    sim.run(10_000);
    sim.failNew("web", "web:1");
    sim.finish();
    assert.equal(sim.last.state, "failed");
  });

  it("lasts 20 s once for a whole deployment, with the old tasks out of rotation, and dependents do not wait for it", () => {
    const sim = new Site();
    const stack = (version: number) => [
      web(version),
      service("worker", `worker:${version}`, { after: { web: "healthy" } }),
    ];
    sim.up(stack(1));
    sim.onProbation(stack(2));
    sim.run(19_000);
    assert.deepEqual(
      [sim.serving(), sim.serving("worker"), sim.last.state],
      ["web:2 web:2", "worker:2", "running"],
    );
    assert.match(sim.last.steps[0]!.note, /is serving with the old one on standby, on probation for 20s/);
    sim.finish();
    assert.deepEqual([sim.serving(), sim.last.state], ["web:2 web:2", "completed"]);
    assert.ok(sim.last.endedAt - sim.last.startedAt < 35_000);
  });

  it("follows update_config.monitor, and is left out if no task is replaced", () => {
    const sim = new Site();
    const took = (...services: ReturnType<typeof web>[]) => {
      const { endedAt, startedAt } = sim.up(services);
      return endedAt - startedAt;
    };
    const slow = { update: { parallelism: 0, monitor: 400_000 } };
    assert.ok(took(web(1)) >= 20_000);
    assert.ok(took(web(2, { update: { parallelism: 0, monitor: 2_000 } })) < 10_000);
    assert.ok(took(web(3, slow)) >= 400_000);
    assert.equal(sim.last.state, "completed");
    assert.ok(took(web(3, { ...slow, ...replicas(3) })) < 10_000);
    assert.ok(
      took(web(3, { ...slow, ...replicas(3), task: { placement: { constraints: ["node.id!=x"] } } })) <
        10_000,
    );
  });

  for (const failureAction of ["", "pause", "rollback"]) {
    it(`keeps the same old tasks serving when a new one exits, with the failure action "${failureAction}"`, () => {
      for (const seed of [SEED, SEED + 1, SEED + 2, SEED + 3, SEED + 4, LOSES_LEADER_IN_UNDO]) {
        const sim = new Site(seed);
        const update = { update: { parallelism: 1, failureAction } };
        sim.up([web(1, update)]);
        const old = sim.running("web").map(({ id }) => id);
        sim.lossRate = seed === SEED ? 0 : 0.1;
        sim.onProbation([web(2, update)]);
        sim.run(15_000);
        sim.failNew("web", "web:2");
        sim.settle();
        assert.equal(sim.serving(), "web:1 web:1", `seed ${seed}`);
        sim.finish();
        assert.match(sim.last.error, /s_web\.\d failed on host-\w: exit 1/, `seed ${seed}`);
        assert.deepEqual(
          sim.running("web").map(({ id }) => id),
          old,
          `seed ${seed}`,
        );
      }
    });
  }

  it("rolls back a site whose worker crashes, and fails a new service that crashes", () => {
    const sim = new Site();
    sim.up([web(1), service("worker", "worker:1")]);
    sim.onProbation([web(2), service("worker", "worker:2")]);
    sim.run(15_000);
    sim.failNew("worker", "worker:2");
    sim.finish();
    assert.deepEqual(
      [sim.last.state, sim.serving(), sim.serving("worker")],
      ["failed", "web:1 web:1", "worker:1"],
    );

    const more = [web(1), service("worker", "worker:1"), service("more", "more:1")];
    for (let i = 0; i < 2; i++) {
      sim.onProbation(more);
      sim.run(8_000);
      sim.failNew("more", "more:1");
      sim.finish();
      assert.match(sim.last.error, /s_more failed during probation: s_more\.1 failed/);
    }
    assert.equal(sim.up(more).state, "completed");
  });

  it("fails a server that exits with code 0, even if it would not be restarted", () => {
    const sim = new Site();
    sim.short.add("web:2");
    assert.equal(sim.up([web(2, { mayEnd: true })]).state, "failed");
    sim.up([web(1, { mayEnd: true })]);
    assert.equal(sim.up([web(2, { mayEnd: true })]).state, "failed");
    assert.match(sim.last.error, /s_web\.\d exited with code 0 on host-\w, but should keep running/);
    assert.equal(sim.serving(), "web:1 web:1");
  });

  it("restarts for a new service that exits immediately while its database starts", () => {
    const sim = new Site();
    sim.onProbation([service("db", "db:1"), service("app", "app:1", { after: { db: "started" } })]);
    sim.failNew("app", "app:1");
    const failedAt = sim.now;
    sim.finish();
    assert.equal(sim.last.state, "completed");
    assert.ok(sim.last.endedAt - failedAt >= 25_000);
  });

  it("immediately fails a new service that exits before it is ready, if nothing else is starting", () => {
    const { error, startedAt, endedAt } = new Site().up([service("app", "broken:1")]);
    assert.match(error, /s_app failed during probation: s_app\.1 failed on host-\w: exit 1/);
    assert.ok(endedAt - startedAt < 10_000);
  });

  it("gives up on a task that listens elsewhere after 45 s if the site is down for it, and else waits", () => {
    for (const [order, errCode, state] of [
      ["stop-first", TaskError.TASK_ERROR_LISTENS_ELSEWHERE, "failed"],
      ["stop-first", TaskError.TASK_ERROR_UNREACHABLE, "running"],
      ["start-first", TaskError.TASK_ERROR_LISTENS_ELSEWHERE, "running"],
      ["start-first", TaskError.TASK_ERROR_UNROUTABLE, "failed"],
    ] as const) {
      const sim = new Site();
      const stack = (version: number) => [
        web(version, { ...replicas(1), update: { parallelism: 1, order } }),
      ];
      sim.up(stack(1));
      sim.start(stack(2));
      sim.stallNext(errCode);
      sim.run(44_000);
      assert.equal(sim.last.state, "running");
      sim.run(10_000);
      assert.equal(sim.last.state, state, `${order} ${errCode}`);
      if (state === "running") continue;
      assert.match(sim.last.error, /s_web\.1 cannot be reached: it listens on port 81/);
      assert.equal(sim.serving(), "web:1");
    }
  });

  it("gives up on the first task of a site after 45 s if its route has no port", () => {
    const sim = new Site();
    sim.start([web(1, replicas(1))]);
    sim.stallNext(TaskError.TASK_ERROR_UNROUTABLE);
    sim.run(54_000);
    assert.match(sim.last.error, /s_web\.1 cannot be reached/);
  });

  it("gives up on the first task of a site after 45 s if it listens elsewhere, unless it may be slow", () => {
    for (const [listeners, state] of [
      [{ open: [81] }, "failed"],
      [{ open: [81], exposed: [81] }, "failed"],
      [{ loopback: [80], exposed: [80] }, "failed"],
      [{ open: [81], exposed: [80, 81] }, "running"],
      [{ open: [40_000] }, "running"],
      [{ loopback: [81] }, "running"],
    ] satisfies [Partial<TaskListeners>, string][]) {
      const sim = new Site();
      const labels = { ...web(1).spec.labels, "creel.http.port": "80" };
      sim.start([web(1, { ...replicas(1), labels })]);
      sim.stallNext(TaskError.TASK_ERROR_LISTENS_ELSEWHERE, TaskListeners.fromPartial(listeners));
      sim.run(44_000);
      assert.equal(sim.last.state, "running");
      sim.run(10_000);
      assert.equal(sim.last.state, state, JSON.stringify(listeners));
      if (state === "failed") assert.match(sim.last.error, /use a longer --timeout/);
    }
  });

  it("proceeds without capacity for both versions, and keeps the last old task", () => {
    const sim = new Site();
    const big = (version: number) => [web(version, { ...replicas(3), ...reserving(5) })];
    sim.up(big(1));
    sim.onProbation(big(2));
    sim.run(15_000);
    assert.equal(sim.serving(), "web:1 web:2 web:2");
    assert.match(sim.last.steps[0]!.note, /no capacity for 1 task/);
    sim.finish();
    assert.deepEqual([sim.last.state, sim.serving()], ["completed", "web:2 web:2 web:2"]);
  });

  it("frees capacity for a single task and for another service, but not for a task that fits nowhere", () => {
    const sim = new Site();
    const onA = (gib: number): Options => ({
      ...replicas(1),
      task: { ...reserving(gib).task, placement: { constraints: ["node.id==a"] } },
    });
    sim.up([web(1, onA(5))]);
    assert.equal(sim.up([web(2, onA(5))]).state, "completed");
    assert.equal(sim.up([web(3, onA(3))]).state, "completed");
    assert.equal(
      sim.up([web(4, onA(3)), service("more", "more:1", { ...onA(4), after: { web: "healthy" } })]).state,
      "completed",
    );
    const [old] = sim.running("web");
    assert.match(sim.up([web(5, onA(9))], { partial: true }).error, /no suitable node/);
    assert.equal(sim.running("web")[0]!.id, old!.id);
  });

  it("never overlaps two tasks on an exclusive volume, or with stop-first", () => {
    const volume = { container: { mounts: [{ type: "volume", source: "s_data", target: "/data" }] } };
    for (const more of [volume, { update: { parallelism: 1, order: "stop-first" } }]) {
      const sim = new Site();
      sim.up([web(1, { ...replicas(1), ...more })]);
      sim.onApply = () =>
        assert.ok(sim.tasks("web").filter(({ state }) => state === TaskState.TASK_STATE_RUNNING).length <= 1);
      sim.onProbation([{ ...web(2, { ...replicas(1), ...more }), ownImage: true }]);
      sim.run(15_000);
      sim.failNew("web", "web:2");
      sim.finish();
      assert.deepEqual([sim.last.state, sim.serving()], ["failed", "web:1"]);
    }
  });

  it("is skipped in a plan, which frees capacity as the deployment would", async () => {
    const sim = new Site();
    const big = (version: number) => [
      web(version, { ...replicas(3), ...reserving(5), update: { parallelism: 1, order: "start-first" } }),
    ];
    sim.up(big(1));
    sim.onProbation(big(2));
    sim.start(big(3));
    const plan = new DryRun(sim.store, { features: FEATURES, clock: new HandClock(), random: sim.random });
    assert.ok(await plan.runToEnd());
    assert.deepEqual([sim.last.state, sim.serving()], ["completed", "web:3 web:3 web:3"]);
    assert.ok(sim.last.endedAt - sim.now < 20_000);
  });

  it("does not keep the version that a rollback replaces", () => {
    const sim = new Site();
    sim.up([web(1)]);
    sim.up([web(2)]);
    sim.onProbation(undefined);
    sim.run(1_000);
    assert.equal(sim.serving(), "web:1 web:1");
    sim.run(10_000);
    assert.deepEqual([sim.images("web"), sim.last.state], ["web:1 web:1", "running"]);
  });
});

describe("a service update", () => {
  it("fails for a task that the proxy cannot reach: soon if waiting cannot help, late while the old one serves", () => {
    for (const [errCode, seconds] of [
      [TaskError.TASK_ERROR_UNROUTABLE, 45],
      [TaskError.TASK_ERROR_LISTENS_ELSEWHERE, 300],
      [TaskError.TASK_ERROR_UNREACHABLE, 300],
    ] as const) {
      const sim = new Site();
      const spec = (version: number) =>
        web(version, {
          ...replicas(1),
          update: { parallelism: 1, order: "start-first", failureAction: "rollback" },
        }).spec;
      sim.service("w", spec(1));
      sim.run(10_000);
      sim.service("w", spec(2));
      sim.stallNext(errCode);
      sim.run(seconds * 1000 - 1000, 10_000);
      assert.equal(sim.view.service("w")!.updateStatus!.state, "updating");
      sim.run(2_000);
      assert.match(
        sim.view.service("w")!.updateStatus!.message,
        /^rollback completed|^update rolled back as a new task cannot be reached: it listens on port 81/,
      );
      assert.deepEqual(
        [sim.view.service("w")!.spec!.task!.container!.image, sim.serving()],
        ["web:1", "web:1"],
      );
    }
  });
});
