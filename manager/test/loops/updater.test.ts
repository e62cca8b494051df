import assert from "node:assert/strict";
import { TaskState, type UpdateConfig, UpdateStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { updateSettings } from "../../src/orchestration/loops/update-settings.ts";
import { isFinished, isLive } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aPort, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";

const S = TaskState;

function config(change: Partial<UpdateConfig> = {}): UpdateConfig {
  return {
    parallelism: 1,
    delay: 0,
    failureAction: "pause",
    monitor: 5_000,
    maxFailureRatio: 0,
    order: "stop-first",
    ...change,
  };
}

function running(update: UpdateConfig, replicas = 3): Sim {
  const sim = new Sim();
  sim.nodes("n1", "n2", "n3");
  sim.service("web", spec("v1", update, replicas));
  sim.run(10_000);
  assert.equal(sim.live("web").length, replicas);
  return sim;
}

function spec(image: string, update: UpdateConfig, replicas = 3) {
  return aServiceSpec("web", replicas, {
    task: aTaskSpec({ container: { image } }),
    update,
    rollback: config(),
  });
}

function images(sim: Sim): string[] {
  return sim
    .live("web")
    .map((t) => t.spec.container!.image)
    .sort();
}

describe("updater", () => {
  it("replaces one task after the other and keeps them spread", () => {
    const sim = running(config());
    let stopping = 0;
    sim.onApply = (view) => {
      const away = view.recordsOfService("web").filter((t) => t.state === S.TASK_STATE_RUNNING).length;
      stopping = Math.max(stopping, 3 - away);
    };
    sim.service("web", spec("v2", config()));
    sim.run(60_000);
    assert.deepEqual(images(sim), ["v2", "v2", "v2"]);
    assert.deepEqual(sim.perNode("web"), { n1: 1, n2: 1, n3: 1 });
    assert.equal(stopping, 1);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
    assert.deepEqual(sim.refusals, []);
  });

  it("prepares the next batch while one drains, and stops no more tasks than the parallelism allows", () => {
    const sim = new Sim();
    sim.nodes("n1");
    sim.apply(putNetwork(aNetwork("net", "net")));
    const networked = (image: string) =>
      aServiceSpec("web", 8, {
        task: aTaskSpec({ container: { image }, networks: [{ target: "net" }] }),
        update: config({ parallelism: 2 }),
      });
    sim.service("web", networked("v1"));
    sim.run(10_000);
    const old = sim.live("web").toSorted((a, b) => a.slot - b.slot);
    const states = () =>
      old.map(({ slot }) =>
        sim.view
          .recordsOfService("web")
          .filter((t) => isLive(t) && t.slot === slot)
          .map((t) => `${t.spec.container!.image} ${t.state === S.TASK_STATE_RUNNING ? "runs" : "waits"}`)
          .join(", "),
      );
    const twice = (...batches: string[]) => batches.flatMap((each) => [each, each]).sort();
    let least = 8;
    sim.onApply = () => {
      least = Math.min(least, sim.live("web").filter((t) => t.state === S.TASK_STATE_RUNNING).length);
    };
    for (const { id } of old) sim.lingering.add(id);
    const finishDraining = () => {
      for (const { id } of old) if (!sim.live("web").some((t) => t.id === id)) sim.lingering.delete(id);
      sim.run(10_000);
    };

    sim.service("web", networked("v2"));
    sim.run(10_000);
    assert.deepEqual(
      states().sort(),
      twice("v2 waits", "v1 runs", "v1 runs", "v1 runs"),
      "v2 has not served yet",
    );
    finishDraining();
    assert.deepEqual(states().sort(), twice("v2 runs", "v2 waits", "v1 runs, v2 waits", "v1 runs"));
    sim.lingering.clear();
    sim.run(60_000);
    assert.deepEqual(states(), Array(8).fill("v2 runs"));
    assert.equal(least, 6);
  });

  it("starts the new task first with start-first", () => {
    const update = config({ order: "start-first", parallelism: 2 });
    const sim = running(update);
    let least = 3;
    sim.onApply = () => {
      least = Math.min(least, sim.live("web").length);
    };
    sim.service("web", spec("v2", update));
    sim.run(60_000);
    assert.equal(least, 3);
    assert.deepEqual(images(sim), ["v2", "v2", "v2"]);
  });

  it("rolls back in the rollback's own order", () => {
    const service = running(config()).view.service("web")!;
    const startsFirst = (state: UpdateStatus["state"], update: string, rollback: string) =>
      updateSettings({
        ...service,
        spec: { ...spec("v1", config({ order: update })), rollback: config({ order: rollback }) },
        updateStatus: UpdateStatus.fromPartial({ state }),
      }).startFirst;
    assert.equal(startsFirst("rollback_started", "stop-first", "start-first"), true);
    assert.equal(startsFirst("rollback_started", "start-first", "stop-first"), false);
    assert.equal(startsFirst("updating", "stop-first", "start-first"), false);
  });

  it("updates the other replicas although one cannot be placed", () => {
    for (const order of ["stop-first", "start-first"]) {
      const sim = new Sim();
      sim.nodes("n1", "n2", "n3");
      const limited = (image: string) =>
        aServiceSpec("web", 3, {
          task: aTaskSpec({
            container: { image },
            placement: { maxReplicas: order === "stop-first" ? 1 : 2 },
          }),
          update: config({ order }),
        });
      sim.service("web", limited("v1"));
      sim.run(10_000);
      sim.kill("n1");
      if (order === "start-first") sim.kill("n2");
      sim.run(10_000);
      assert.deepEqual(images(sim), ["v1", "v1"]);
      let least = 2;
      sim.onApply = () => {
        least = Math.min(least, sim.live("web").length);
      };
      sim.service("web", limited("v2"));
      sim.run(120_000);
      if (order === "stop-first") {
        assert.deepEqual(images(sim), ["v2", "v2"]);
        assert.equal(least, 1);
        assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
      } else assert.equal(least, 2);
    }
  });

  it("waits for the delay between slots", () => {
    const update = config({ delay: 30_000 });
    const sim = running(update);
    sim.service("web", spec("v2", update));
    sim.run(45_000);
    assert.deepEqual(images(sim), ["v1", "v2", "v2"]);
    sim.run(60_000);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
  });

  it("pauses at the first failure and keeps the other tasks", () => {
    const sim = running(config());
    sim.broken.set("bad", S.TASK_STATE_RUNNING);
    sim.service("web", spec("bad", config()));
    sim.run(120_000);
    const status = sim.view.service("web")!.updateStatus!;
    assert.equal(status.state, "paused");
    assert.match(status.message, /^update paused due to failure or early termination of task /);
    assert.deepEqual(images(sim), ["v1", "v1"]);
  });

  it("keeps the old task if the new image cannot be pulled", () => {
    const update = config({ failureAction: "continue" });
    const sim = running(update);
    sim.broken.set("missing", S.TASK_STATE_PREPARING);
    sim.service("web", spec("missing", update));
    sim.run(120_000);
    assert.deepEqual(images(sim), ["v1", "v1", "v1"]);
  });

  it("ignores changed registry credentials if the image is pulled, and retries with them otherwise", () => {
    const update = config();
    const sim = running(update);
    const before = sim.live("web").map((t) => t.id);
    const withPassword = (image: string, password: string) =>
      aServiceSpec("web", 3, {
        task: aTaskSpec({ container: { image, registryAuth: { username: "me", password } } }),
        update,
      });
    sim.service("web", withPassword("v1", "old"));
    sim.run(60_000);
    assert.deepEqual(
      sim.live("web").map((t) => t.id),
      before,
    );
    sim.broken.set("private", S.TASK_STATE_PREPARING);
    sim.service("web", withPassword("private", "old"));
    sim.run(60_000);
    assert.deepEqual(images(sim), ["v1", "v1", "v1"]);
    sim.broken.clear();
    sim.service("web", withPassword("private", "new"));
    sim.run(120_000);
    assert.deepEqual(images(sim), ["private", "private", "private"]);
    assert.ok(sim.live("web").every((t) => t.spec.container!.registryAuth!.password === "new"));
  });

  it("continues after failures with failure action continue", () => {
    const update = config({ failureAction: "continue", parallelism: 0 });
    const sim = running(update);
    sim.broken.set("bad", S.TASK_STATE_RUNNING);
    sim.service("web", spec("bad", update));
    sim.run(120_000);
    assert.deepEqual(images(sim), []);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
  });

  it("rolls back after a failure", () => {
    const update = config({ failureAction: "rollback" });
    const sim = running(update);
    sim.broken.set("bad", S.TASK_STATE_RUNNING);
    sim.service("web", spec("bad", update));
    sim.run(120_000);
    assert.deepEqual(images(sim), ["v1", "v1", "v1"]);
    const service = sim.view.service("web")!;
    assert.equal(service.updateStatus?.state, "rollback_completed");
    assert.equal(service.spec!.task!.container!.image, "v1");
  });

  it("replaces no task for changed labels, settings or a placement that still matches", () => {
    const sim = running(config());
    const before = sim.live("web").map((t) => t.id);
    const changed = spec("v1", config({ parallelism: 7 }));
    changed.labels = { team: "a" };
    changed.task = {
      ...changed.task!,
      placement: {
        constraints: ["node.role==worker"],
        spread: [],
        maxReplicas: 0,
        platforms: [],
        imagePlatforms: [],
      },
    };
    sim.service("web", changed);
    sim.run(30_000);
    assert.deepEqual(
      sim.live("web").map((t) => t.id),
      before,
    );
    const { specVersion, updateStatus } = sim.view.service("web")!;
    assert.ok(sim.live("web").every((t) => t.specVersion === specVersion));
    assert.equal(updateStatus, undefined);
  });

  it("replaces no task for another order of its mounts", () => {
    const sim = running(config());
    const deploy = (...targets: string[]) => {
      const mounts = targets.map((target) => ({ type: "tmpfs", target }));
      sim.service("web", {
        ...spec("v1", config()),
        task: aTaskSpec({ container: { image: "v1", mounts } }),
      });
      sim.run(60_000);
      return sim.live("web").map((t) => t.id);
    };
    assert.deepEqual(deploy("/z", "/a"), deploy("/a", "/z"));
  });

  it("moves only tasks whose node no longer matches the placement", () => {
    const sim = running(config());
    const kept = sim.live("web").filter((t) => t.nodeId !== "n3");
    const changed = spec("v1", config());
    changed.task = {
      ...changed.task!,
      placement: {
        constraints: ["node.id!=n3"],
        spread: [],
        maxReplicas: 0,
        platforms: [],
        imagePlatforms: [],
      },
    };
    sim.service("web", changed);
    sim.run(30_000);
    const live = sim.live("web");
    assert.equal(live.length, 3);
    assert.ok(live.every((t) => t.nodeId !== "n3"));
    for (const { id } of kept) assert.ok(live.some((t) => t.id === id));
  });

  it("applies a new placement to a pending task without replacing it", () => {
    const sim = new Sim();
    sim.nodes("n1");
    const placed = (constraint: string) =>
      aServiceSpec("web", 1, { task: aTaskSpec({ placement: { constraints: [constraint] } }) });
    sim.service("web", placed("node.id==n9"));
    sim.run(5_000);
    const [pending] = sim.view.recordsOfService("web");
    assert.match(pending!.err, /no suitable node/);
    sim.service("web", placed("node.id==n1"));
    sim.run(5_000);
    assert.deepEqual(
      sim.live("web").map((t) => t.id),
      [pending!.id],
    );
  });

  it("keeps tasks in a rollback that the update had not replaced", () => {
    const update = config({ delay: 60_000 });
    const sim = running(update);
    const before = new Set(sim.live("web").map((t) => t.id));
    sim.service("web", spec("v2", update));
    sim.run(20_000);
    assert.deepEqual(images(sim), ["v1", "v1", "v2"]);
    sim.service("web", spec("v1", update));
    sim.run(90_000);
    assert.deepEqual(images(sim), ["v1", "v1", "v1"]);
    assert.equal(sim.live("web").filter((t) => before.has(t.id)).length, 2);
  });

  it("starts a waiting task if the order changes to start-first", () => {
    const sim = running(config());
    sim.service("web", spec("v2", config()));
    sim.run(1_000);
    assert.equal(sim.view.recordsWaiting().length, 1, "one waits for the old one's end");
    sim.service("web", spec("v2", config({ order: "start-first" })));
    sim.run(60_000);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
    assert.deepEqual(images(sim), ["v2", "v2", "v2"]);
  });

  it("leaves no waiting task after a rollback to running tasks", () => {
    const update = config({ failureAction: "rollback" });
    const sim = running(update);
    const before = sim.live("web").map((t) => t.id);
    sim.broken.set("v2", S.TASK_STATE_PREPARING);
    sim.service("web", spec("v2", update));
    sim.run(60_000);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "rollback_completed");
    assert.deepEqual(
      sim.live("web").map((t) => t.id),
      before,
    );
    assert.equal(sim.view.recordsWaiting().length, 0);
  });

  it("ignores failures after the monitoring period", () => {
    const update = config({ monitor: 5_000, delay: 20_000 });
    const sim = running(update);
    sim.service("web", spec("v2", update));
    sim.run(12_000);
    sim.fail(sim.live("web").find((t) => t.spec.container!.image === "v2")!.id);
    sim.run(120_000);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
    assert.deepEqual(images(sim), ["v2", "v2", "v2"]);
  });

  it("continues below the failure ratio and pauses above it", () => {
    for (const [ratio, state] of [
      [0.5, "completed"],
      [0.3, "paused"],
    ] as const) {
      const update = config({ maxFailureRatio: ratio });
      const sim = running(update);
      sim.service("web", spec("v2", update));
      let failed = false;
      sim.onApply = (_, changed) => {
        for (const { after } of changed.tasks.values())
          if (!failed && after?.spec.container?.image === "v2" && after.state === S.TASK_STATE_RUNNING) {
            failed = true;
            sim.onApply = () => {};
            sim.fail(after.id);
          }
      };
      sim.run(180_000);
      assert.equal(sim.view.service("web")!.updateStatus?.state, state, `ratio ${ratio}`);
    }
  });

  it("continues after a pause when the service is updated again", () => {
    const sim = running(config());
    sim.broken.set("bad", S.TASK_STATE_RUNNING);
    sim.service("web", spec("bad", config()));
    sim.run(60_000);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "paused");
    sim.broken.clear();
    sim.service("web", spec("bad", config()));
    sim.run(120_000);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
    assert.deepEqual(images(sim), ["bad", "bad", "bad"]);
  });

  it("replaces tasks for changed host-mode ports only", () => {
    const sim = running(config());
    const before = sim.live("web").map((t) => t.id);
    const ports = (...endpoints: ReturnType<typeof aPort>[]) => ({
      ...spec("v1", config()),
      endpoint: { mode: "vip", ports: endpoints },
    });
    sim.apply(putNetwork(aNetwork("ingress", "ingress", true)));
    sim.service("web", ports(aPort(80, 8080)));
    sim.run(60_000);
    const onIngress = sim.live("web").map((t) => t.id);
    assert.ok(onIngress.every((id) => !before.includes(id)));
    sim.service("web", ports(aPort(80, 8081), aPort(81, 8082)));
    sim.run(60_000);
    assert.deepEqual(
      sim.live("web").map((t) => t.id),
      onIngress,
    );
    sim.service("web", ports(aPort(80, 8081), aPort(81, 9000, "host")));
    sim.run(60_000);
    assert.ok(sim.live("web").every((t) => !onIngress.includes(t.id)));
  });

  it("stops the old task first if the new one fits nowhere else", () => {
    const sim = new Sim();
    sim.nodes("n1");
    const tight = (image: string) =>
      aServiceSpec("web", 1, {
        task: aTaskSpec({ container: { image }, reservations: { memoryBytes: 6 * 2 ** 30 } }),
        update: config(),
      });
    sim.service("web", tight("v1"));
    sim.run(10_000);
    sim.service("web", tight("v2"));
    sim.run(30_000);
    assert.deepEqual(images(sim), ["v2"]);
    assert.ok(sim.view.recordsOfService("web").filter((t) => !isFinished(t)).length === 1);
  });

  it("updates many tasks at once, also with a second update in between", () => {
    const update = config({ parallelism: 4, order: "stop-first" });
    const sim = running(update, 12);
    sim.service("web", spec("v2", update, 12));
    sim.run(4_000);
    sim.service("web", spec("v3", update, 12));
    sim.run(120_000);
    assert.deepEqual(new Set(images(sim)), new Set(["v3"]));
    assert.equal(sim.live("web").length, 12);
    assert.equal(sim.view.service("web")!.updateStatus?.state, "completed");
  });
});
