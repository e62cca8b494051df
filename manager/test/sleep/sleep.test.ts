import assert from "node:assert/strict";
import { type Plan, systemClock } from "@creel/shared";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { Availability, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import type { RaftStatus } from "node-raft-server";
import { FEATURES } from "../../src/all-features.ts";
import { verdictOf } from "../../src/diagnostics/causes/verdict.ts";
import { affectsRetainedResources, RetainedResources } from "../../src/dispatcher/retained-resources.ts";
import { sleepCauses } from "../../src/features/services/sleep/why.ts";
import { DryRun } from "../../src/leader/plan/dry-run.ts";
import { ChangePlan } from "../../src/leader/plan/plan.ts";
import { servingTasks } from "../../src/state/feature-state/mod.ts";
import { deploy, deployed, follower, IDLE_MS, labelled, site, sleeping } from "../scaling/sleeping-stack.ts";
import { service } from "../stacks/cluster.ts";
import { HandClock } from "../support/hand-clock.ts";
import { aReference, aSecret, putSecret } from "../support/specs.ts";
import { SleepingCluster } from "./sleeping-cluster.ts";

function update(
  sim: SleepingCluster,
  key: string,
  { spec }: ReturnType<typeof service>,
  replicas?: "set",
): void {
  const id = sim.id(key);
  sim.request("updateService", { id, version: sim.view.service(id)?.meta?.version, spec, replicas });
}

const served = (sim: SleepingCluster, key = "web") =>
  sim.until("it is served", () => sim.visit(key) === "served");
const starts = (sim: SleepingCluster) => sim.log.filter((line) => line === "web starts").length;

describe("a service with a minimum of 0", () => {
  it("sleeps once its idle time has passed after a deployment, without problems or needless polling", async () => {
    const sim = await deployed(site("web"));
    const took = await sim.asleep("web");
    assert.ok(took >= IDLE_MS - 500 && took < IDLE_MS + 3_000, `after ${took} ms`);
    assert.equal(sim.status("web"), "asleep");
    const [asked, sleeps] = [sim.proxies.a.asked, sim.view.of(SLEEPS).list()];
    await sim.pass(600_000);
    assert.deepEqual([sim.proxies.a.asked, sim.view.of(SLEEPS).list()], [asked, sleeps]);
  });

  it("stays awake for requests to any node, and for one that stays open", async () => {
    const sim = await deployed(site("web"));
    for (const proxy of Object.values(sim.proxies)) {
      await sim.pass(IDLE_MS - 5_000);
      assert.equal(sim.visit("web", proxy), "served");
    }
    sim.proxies.c.open.set(sim.id("web"), 1);
    await sim.pass(5 * IDLE_MS);
    assert.equal(sim.phase("web"), "awake");
    sim.proxies.c.open.clear();
    sim.visit("web", sim.proxies.c);
    assert.ok((await sim.asleep("web")) >= IDLE_MS);
  });

  it("wakes on the node with its image, even for a request from before a leader change, and reports no problem", async () => {
    const sim = await deployed(site("web"), site("other"));
    const nodes = ["web", "other"].map((key) => sim.running(key)[0]?.nodeId);
    await sim.asleep("web", "other");
    await sim.pass(600_000);
    for (const [i, key] of ["web", "other"].entries()) {
      assert.equal(sim.visit(key, sim.proxies.b), "held");
      sim.elect();
      await sim.until("it wakes", () => {
        assert.match(sim.status(key), /^(asleep|starting|running)$/);
        return sim.phase(key) === "awake";
      });
      assert.equal(sim.running(key)[0]?.nodeId, nodes[i]);
      await sim.asleep(key);
    }
  });

  it("does not sleep while a node is unresponsive, but does once it is marked down", async () => {
    const sim = await deployed(site("web"));
    const silent = sim.running("web")[0]?.nodeId === "a" ? "b" : "a";
    sim.proxies[silent].isSilent = true;
    await sim.pass(5 * IDLE_MS);
    assert.deepEqual([sim.phase("web"), sim.log.includes("web stops")], ["awake", false]);
    sim.kill(silent);
    assert.ok((await sim.asleep("web")) < 10_000);
  });

  it("keeps its task for a request at the moment of stopping, and while a proxy does not know of the stop", async () => {
    const sim = await deployed(site("web"));
    const tasks = sim.running("web");
    sim.proxies.b.frozen = new Map();
    await sim.until("it dozes", () => sim.phase("web") === "dozing");
    assert.equal(sim.visit("web"), "held");
    assert.ok((await served(sim)) <= 1_000);
    await sim.until("it dozes", () => sim.phase("web") === "dozing");
    assert.ok((await sim.until("it gives up", () => sim.phase("web") === "awake")) <= 5_500);
    await sim.pass(20_000);
    assert.deepEqual([sim.phase("web"), sim.running("web")], ["awake", tasks]);
    sim.proxies.b.frozen = undefined;
    await sim.asleep("web");
  });

  it("is not woken when its rule scales it down to one replica", async () => {
    const three = { mode: { $case: "replicated", value: { replicas: 3 } } } as const;
    const sim = await deployed(site("web", "web:1", { "creel.scale.max": "3" }, three));
    assert.equal(sim.running("web").length, 3);
    await sim.until("it sleeps", () => sim.phase("web") === "asleep");
    sim.log.length = 0;
    await sim.pass(IDLE_MS);
    assert.deepEqual([sim.status("web"), starts(sim)], ["asleep", 0]);
    await served(sim);
    assert.equal(starts(sim), 1);
  });

  for (const [value, state, revision] of [
    ["good", "completed", 2],
    ["bad", "undone", 1],
  ] as const) {
    it(`tries a ${value} value of its secret, and the rotation is ${state}`, async () => {
      const sim = new SleepingCluster();
      sim.apply(putSecret(aSecret("key")));
      const container = { secrets: [aReference("key")] };
      sim.request("createService", { spec: site("web", "web:1", {}, { container }).spec });
      await sim.asleep("web");
      if (value === "bad") sim.broken.set("web:1", TaskState.TASK_STATE_STARTING);
      sim.request("rotateSecret", { id: "key", data: Buffer.from(value) });
      await sim.until("it ends", () => sim.view.secret("key")?.rotation?.state !== "rotating");
      const secret = sim.view.secret("key");
      assert.deepEqual([secret?.rotation?.state, secret?.revision], [state, revision]);
      sim.broken.clear();
      await served(sim);
      await sim.asleep("web");
    });
  }

  it("is not woken once a user has scaled it to 0", async () => {
    const sim = await sleeping(site("web"));
    update(
      sim,
      "web",
      site("web", "web:1", {}, { mode: { $case: "replicated", value: { replicas: 0 } } }),
      "set",
    );
    await sim.pass(1_000);
    assert.deepEqual([sim.visit("web"), sim.status("web"), sim.log], ["no-task", "stopped", []]);
  });
});

describe("a sleeping service with a volume", () => {
  const container = { mounts: [{ type: "volume", source: "s_data", target: "/data" }] };

  const needsOn = ({ view }: SleepingCluster, id: string) =>
    new RetainedResources(view).of(view.node(id) ?? assert.fail());

  /** With the node of the volume. */
  async function withData(): Promise<[SleepingCluster, string]> {
    const db = service("db", "db:1", { ...labelled({ "creel.scale.with": "web" }), container });
    const sim = await sleeping(db, site("web"));
    return [sim, sim.view.volume("s_data")?.copies[0]?.nodeId ?? assert.fail()];
  }

  it("has no task, and only the node with its data keeps the volume, also when it is stopped", async () => {
    const [sim, home] = await withData();
    await sim.until("its tasks are gone", () => sim.tasks("db").length === 0);
    const images = ["db:1", "web:1"];
    const needsOf = (node: string) => needsOn(sim, node);
    assert.deepEqual(needsOf(home), { volumes: [{ name: "s_data", sleeper: "s_db" }], images });
    assert.deepEqual(needsOf(home === "a" ? "b" : "a"), { volumes: [], images });
    const mode = { $case: "replicated", value: { replicas: 0 } } as const;
    update(sim, "db", service("db", "db:1", { container, mode }), "set");
    assert.deepEqual(needsOf(home).volumes, [{ name: "s_data", sleeper: "" }]);
    sim.request("removeService", sim.id("db"));
    assert.deepEqual(needsOf(home).volumes, []);
  });

  it("keeps a cache, and a volume that is named after its node, on every node", async () => {
    const mounts = ["s_cache", "s_of-{{.Node.ID}}-{{.Task.Slot}}"].map((source, i) => ({
      type: "volume",
      source,
      target: `/${i}`,
    }));
    const sim = await sleeping(
      site("web", "web:1", { "creel.volumes": "anywhere" }, { container: { mounts } }),
    );
    for (const node of ["a", "b"])
      assert.deepEqual(
        needsOn(sim, node).volumes.map(({ name }) => name),
        ["s_cache", `s_of-${node}-1`],
      );
  });

  it("keeps its volume on the node to which that is being moved", async () => {
    const [sim, home] = await withData();
    const toNodeId = home === "a" ? "b" : "a";
    const move = {
      id: "1",
      kind: "move" as const,
      fromNodeId: home,
      toNodeId,
      volumes: [{ name: "s_data" }],
    };
    const store = sim.store.fork();
    const put = OPERATIONS.put(Operation.fromPartial({ ...move, phase: Phase.PHASE_RUNNING }));
    const changes = store.apply({ time: sim.view.time, actions: [write([put])] }, sim.view.index + 1);
    assert.ok(affectsRetainedResources(changes));
    const needs = new RetainedResources(store.view());
    const keeping = store
      .view()
      .nodes()
      .filter((node) => needs.of(node).volumes[0]?.name === "s_data");
    assert.deepEqual(keeping.map(({ id }) => id).sort(), [home, toNodeId].sort());
  });

  it("is down once the node with its data is lost, and no other is", async () => {
    const [sim, home] = await withData();
    assert.equal(sim.status("db"), "asleep");
    sim.kill(home);
    assert.match(
      sim.status("db"),
      /^down\ns_db is asleep, and cannot wake\n.*volume s_data is on \S+, which is down/,
    );
    assert.equal(sim.status("web"), "asleep");
  });

  it("is named by the plans of that node's drain and loss", async () => {
    const [sim, home] = await withData();
    const planOf = (drained?: string): Promise<Plan> => {
      const plan = new ChangePlan(sim.store.fork(), {} as RaftStatus, {
        features: FEATURES,
        clock: systemClock,
        random: sim.random,
      });
      const { id, spec, meta } = sim.view.node(drained ?? "") ?? {};
      const value = {
        id,
        version: meta?.version,
        spec: { ...spec, availability: Availability.AVAILABILITY_DRAIN },
      };
      if (drained) plan.control(ControlRequest.fromPartial({ kind: { $case: "updateNode", value } }));
      return plan.finish();
    };
    const { fits, services } = await planOf(home);
    assert.deepEqual([fits, services.map(({ name }) => name)], [false, ["s_db"]]);
    assert.match(services[0]?.tasks[0]?.reason ?? "", /could not wake: .*the data of volume s_data is on/);
    assert.ok((await planOf(home === "a" ? "b" : "a")).fits);
    const { losses } = (await planOf()).withoutANode;
    assert.deepEqual(
      losses.map(({ nodeId, unplaced }) => [nodeId, unplaced.map(({ serviceName }) => serviceName)]),
      [[home, ["s_db"]]],
    );
  });
});

describe("a sleeping service's dependency", () => {
  const chain = () => [follower("db", "api"), follower("api", "web"), site("web")];

  it("stops after the service, and starts before it", async () => {
    const sim = await deployed(...chain());
    sim.log.length = 0;
    await sim.asleep("web", "api", "db");
    assert.deepEqual(
      sim.log.filter((line) => line.endsWith("stops")),
      ["web stops", "api stops", "db stops"],
    );
    assert.ok(sim.log.indexOf("web is gone") < sim.log.indexOf("db stops"));
    sim.log.length = 0;
    await served(sim);
    assert.deepEqual(sim.log, ["db starts", "db runs", "api starts", "api runs", "web starts", "web runs"]);
  });

  it("stays awake while one of its dependents is, never sleeps or is missing", async () => {
    const others = [follower("cache", "web,worker"), service("worker", "worker:1"), follower("queue", "wbe")];
    const sim = await deployed(follower("db", "web,admin"), site("web"), site("admin"), ...others);
    sim.proxies.a.open.set(sim.id("admin"), 1);
    await sim.asleep("web");
    await sim.pass(IDLE_MS);
    assert.equal(sim.phase("db"), "awake");
    sim.proxies.a.open.clear();
    await sim.asleep("db");
    const why = (key: string) =>
      sleepCauses(sim.view, sim.view.service(sim.id(key)) ?? assert.fail())[0]?.text;
    assert.match(`${sim.phase("cache")} ${why("cache")}`, /^awake .* names worker, which does not sleep/);
    assert.match(`${sim.phase("queue")} ${why("queue")}`, /^awake .* names wbe, which is not a service/);
  });

  it("runs before a job of its stack starts, and sleeps again after it", async () => {
    const sim = await sleeping(follower("db", "web"), site("web"));
    sim.request("createService", { spec: service("report", "migrate:1", { job: true }).spec });
    await sim.until("the job starts", () => sim.log.includes("report starts"));
    assert.deepEqual(sim.log.slice(0, 3), ["db starts", "db runs", "report starts"]);
    await sim.asleep("db");
  });

  it("does not hold a job back if it fails to wake", async () => {
    const sim = await sleeping(follower("db", "web"), site("web"));
    sim.broken.set("db:1", TaskState.TASK_STATE_STARTING);
    sim.request("createService", { spec: service("report", "migrate:1", { job: true }).spec });
    await sim.until("the job starts", () => sim.log.includes("report starts"));
    assert.equal(sim.phase("db"), "failed");
  });

  it("wakes for a job of its stack", async () => {
    const sim = await sleeping(follower("db", "web"), site("web"));
    sim.request("createService", { spec: service("report", "report:1", { job: true }).spec });
    await sim.pass(5 * IDLE_MS);
    assert.deepEqual([sim.phase("db"), sim.phase("web")], ["awake", "asleep"]);
  });

  it("fails the wake if it does not start, and the site is never started", async () => {
    const sim = await sleeping(...chain());
    sim.broken.set("db:1", TaskState.TASK_STATE_STARTING);
    await sim.until("it fails", () => sim.visit("web") === "wake-dependency", 60_000);
    assert.match(sim.status("web"), /^down\n.*\n.*s_api, which it needs, has not woken: s_db, which.*exit 1/);
    assert.equal(starts(sim), 0);
    sim.broken.clear();
    await served(sim);
    assert.deepEqual(
      ["db", "api", "web"].map((key) => sim.status(key)),
      ["running", "running", "running"],
    );
  });

  it("is rejected with invalid labels", async () => {
    const sim = await deployed(...chain());
    const refused = (each: ReturnType<typeof service>, text: RegExp) =>
      assert.throws(() => update(sim, each.spec.name.slice(2), each), text);
    refused(follower("db", "db"), /forms a cycle/);
    refused(site("web", "web:1", { "creel.scale.with": "db" }), /forms a cycle/);
    refused(follower("db", "web api"), /must be the names/);
    refused(site("web", "web:1", { "creel.scale.wait": "1h" }), /from 1s to 10m/);
    refused(
      service("db", "db:1", labelled({ "creel.scale.with": "web", "creel.http.hosts": "db.internal" })),
      /needs creel.scale.min=0/,
    );
  });
});

describe("a wake that fails", () => {
  it("is reported once with its cause, is retried only on a request, and backs off under a flood", async () => {
    const sim = await sleeping(site("web"));
    sim.broken.set("web:1", TaskState.TASK_STATE_STARTING);
    await sim.until("it fails", () => sim.visit("web") === "wake-crashed", 30_000);
    await sim.pass(600_000);
    const first = starts(sim);
    assert.ok(first <= 4, `${first} tasks`);
    assert.match(
      sim.status("web"),
      /^down\n.*0 of 1 task running\nit has failed to wake: s_web.1 failed on .*exit 1/,
    );
    const end = sim.now + 1_800_000;
    await sim.until(
      "the flood ends",
      () => {
        sim.visit("web");
        assert.match(sim.status("web"), /^down/);
        return sim.now >= end;
      },
      Infinity,
    );
    assert.ok(starts(sim) <= 11 * first, `${starts(sim)} tasks`);
    sim.broken.clear();
    await served(sim);
    assert.equal(sim.status("web"), "running");
  });

  it("is abandoned at the first exit if the task may not restart, but is still retried", async () => {
    const sim = await sleeping(site("web", "web:1", {}, { task: { restart: { condition: "none" } } }));
    sim.broken.set("web:1", TaskState.TASK_STATE_STARTING);
    await sim.until("it fails", () => sim.visit("web") === "wake-crashed", 10_000);
    assert.equal(starts(sim), 1);
    sim.broken.clear();
    await served(sim);
  });

  it("is given up after five minutes if no task gets ready", async () => {
    const sim = await sleeping(site("web"));
    sim.visit("web");
    await sim.until("it starts", () => sim.tasks("web")[0]?.state === TaskState.TASK_STATE_STARTING);
    sim.stalled.add(sim.tasks("web")[0]?.id ?? "");
    const took = await sim.until("it fails", () => sim.visit("web") === "wake-timeout");
    assert.ok(took > 290_000 && took < 310_000, `after ${took} ms`);
    await sim.asleep("web");
    assert.match(sim.status("web"), /no task was ready after 300 s: s_web.1 is starting/);
    assert.equal(starts(sim), 1);
  });
});

describe("a change of a sleeping service", () => {
  const stack = (image: string) => [follower("db", "web"), site("web", image), site("other")];

  it("goes through its probation beside the old version, and wakes no other site", async () => {
    const sim = await sleeping(...stack("web:1"));
    const seen = new Set<string>();
    const { onApply } = sim;
    sim.onApply = (view, changes) => {
      onApply(view, changes);
      const tasks = servingTasks(view, view.service(sim.id("web")) ?? assert.fail());
      seen.add(`${tasks.map(({ spec }) => spec.container?.image).sort()}`);
    };
    assert.equal(await deploy(sim, ...stack("web:2")), "completed");
    assert.deepEqual([...seen], ["", "web:1", "web:2"]);
    const { startedAt = 0, endedAt = 0 } = sim.history.at(-1) ?? {};
    assert.ok(endedAt - startedAt >= 20_000);
    assert.ok(!sim.log.includes("other starts"));
    assert.ok((await sim.asleep("web", "db")) >= IDLE_MS - 500);
  });

  it("is rolled back if the new version fails, and the old one sleeps and wakes as before", async () => {
    const sim = await sleeping(...stack("web:1"));
    assert.equal(await deploy(sim, ...stack("broken:1")), "failed");
    await sim.asleep("web");
    await served(sim);
    assert.equal(sim.images("web"), "web:1");
  });

  it("fixes a service that cannot wake", async () => {
    const sim = await sleeping(...stack("web:1"));
    sim.broken.set("web:1", TaskState.TASK_STATE_STARTING);
    await sim.until("it fails", () => sim.visit("web") === "wake-crashed");
    assert.equal(await deploy(sim, ...stack("web:2")), "completed");
    assert.deepEqual([sim.images("web"), sim.status("web")], ["web:2", "running"]);
  });

  it("wakes nothing if the deployment changes nothing", async () => {
    const sim = await sleeping(...stack("web:1"));
    assert.equal(await deploy(sim, ...stack("web:1")), "completed");
    assert.deepEqual(sim.log, []);
  });

  it("is planned with the tasks that it starts", async () => {
    const sim = await sleeping(...stack("web:1"));
    sim.start(stack("web:2"));
    const run = new DryRun(sim.store.fork(), {
      features: FEATURES,
      clock: new HandClock(),
      random: sim.random,
    });
    assert.ok(await run.runToEnd());
    const running = run.view.recordsInState(TaskState.TASK_STATE_RUNNING);
    assert.deepEqual([...running].map(({ spec }) => spec.container?.image).sort(), ["db:1", "web:2"]);
  });

  for (const failureAction of ["pause", "rollback"])
    it(`by an update with "${failureAction}" is rolled back if its tasks fail`, async () => {
      const more = { update: { parallelism: 1, failureAction, monitor: 5_000 } };
      const sim = await sleeping(site("web", "web:1", {}, more));
      const expected = { since: sim.now, timeoutMs: -1, failsWithRollback: "completed" } as const;
      update(sim, "web", site("web", "broken:1", {}, more));
      const web = () => sim.view.service(sim.id("web")) ?? assert.fail();
      const verdict = () => verdictOf(sim.view, web(), sim.now, expected).state;
      await sim.until("it is judged", () => verdict() !== "converging");
      await sim.pass(30_000);
      assert.deepEqual([verdict(), web().spec.task.container?.image], ["rolled-back", "web:1"]);
      assert.equal(sim.view.of(SLEEPS).size, 0);
    });
});
