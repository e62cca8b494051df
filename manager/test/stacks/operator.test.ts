import assert from "node:assert/strict";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { CancelDeployments } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasEnded, MANUAL_CHANGES } from "@creel/shared/kinds/deployment";
import { Cluster, service } from "./cluster.ts";

const shop = (version: number, migration = `migrate:${version}`) => [
  service("migrate", migration, { job: true }),
  service("web", `web:${version}`, { after: { migrate: "completed" } }),
  service("worker", `worker:${version}`),
];

class Shop extends Cluster {
  /** Deployment 2 has updated the worker, and its migration hangs. */
  static hung(timeout = 0): Shop {
    const sim = new Shop();
    sim.up(shop(1));
    sim.start(shop(2, "hangs"), { timeout });
    sim.runUntil(() => sim.versions === "hangs web:1 worker:2");
    return sim;
  }
  get versions(): string {
    const keys = ["migrate", "web", "worker"].filter((key) => this.view.serviceByName(`s_${key}`));
    return keys
      .map((key) => this.images(key))
      .join(" ")
      .trim();
  }
  cancel(more: Partial<CancelDeployments> = {}): string {
    return this.request(
      "cancelDeployments",
      CancelDeployments.fromPartial({ stack: "s", ...more }),
    ).warnings.join();
  }
  updateByHand(key: string, image: string, replicas = 1): void {
    const { id, meta } = this.view.serviceByName(`s_${key}`) ?? assert.fail();
    const { spec } = service(key, image, { mode: { $case: "replicated", value: { replicas } } });
    this.request("updateService", { id, version: meta?.version, spec });
  }
  /** Returns the states of all deployments once they have ended. */
  finish(): string {
    this.runUntil(() => this.history.every(hasEnded));
    this.run(20_000);
    assert.equal(this.view.of(MANUAL_CHANGES).size, 0);
    return this.history.map(({ state, cancellation }) => (cancellation ? "cancelled" : state)).join(" ");
  }
}

describe("behind a migration that hangs", () => {
  it("a cancellation undoes the deployment, drops queued ones, and leaves the job running", () => {
    const sim = Shop.hung();
    sim.start(shop(3));
    assert.match(sim.cancel(), /s_migrate keeps running.*--kill-jobs s 2/);
    assert.deepEqual([sim.finish(), sim.versions], ["completed cancelled cancelled", "hangs web:1 worker:1"]);
    assert.throws(() => sim.cancel(), /no deployment of stack s is in progress; job s_migrate keeps/);
    assert.throws(() => sim.cancel({ number: 9 }), /deployment 9/);
  });

  it("a queued deployment is cancelled alone", () => {
    const sim = Shop.hung();
    sim.start(shop(3));
    sim.cancel({ number: 3, killJobs: true });
    sim.short.add("hangs");
    assert.deepEqual([sim.finish(), sim.versions], ["completed completed cancelled", "web:2 worker:2"]);
  });

  for (const timeout of [0, 10_000])
    it(`a fix waits until the job is killed and has stopped${timeout ? ", also after a timeout" : ""}`, () => {
      const sim = Shop.hung(timeout);
      sim.start(shop(3));
      sim.run(30_000);
      assert.match(sim.last.wait?.text ?? "", /job s_migrate .*--kill-jobs s 2.*up --now/);
      assert.equal(sim.images("migrate"), "hangs");
      for (const { id } of sim.running("migrate")) sim.lingering.add(id);
      sim.cancel({ number: 2, killJobs: true });
      sim.run(8_000);
      assert.match(sim.last.wait?.text ?? "", /is stopping/);
      sim.lingering.clear();
      sim.finish();
      assert.deepEqual([sim.last.state, sim.versions], ["completed", "web:3 worker:3"]);
    });

  it("a fix gives up after its own timeout", () => {
    const sim = Shop.hung();
    sim.cancel();
    assert.match(sim.up(shop(3), { timeout: 10_000 }).error, /timed out in the queue: job s_migrate/);
  });

  it("a rollback skips the queue, even if it is full", () => {
    const sim = Shop.hung();
    for (const version of [3, 4, 5, 6]) sim.start(shop(version));
    sim.start(undefined);
    assert.equal(sim.finish(), `completed ${"cancelled ".repeat(5)}completed`);
    assert.equal(sim.versions, "hangs web:1 worker:1");
    assert.match(sim.last.warnings.join(), /runs no jobs/);
  });

  it("an immediate deployment skips the queue and the probation, even if an identical one is queued", () => {
    const sim = Shop.hung();
    sim.start(shop(3));
    sim.start(shop(3), { immediate: true });
    assert.equal(sim.finish(), "completed cancelled cancelled completed");
    assert.equal(sim.versions, "hangs web:3 worker:3");
    assert.ok(sim.last.endedAt - sim.last.startedAt < 20_000);
  });

  it("a manual fix survives the running deployment, its rollback, and the queued deployment", () => {
    const sim = Shop.hung();
    sim.start(shop(3));
    sim.updateByHand("web", "web:fix");
    sim.updateByHand("worker", "worker:fix");
    sim.short.add("hangs");
    assert.deepEqual([sim.finish(), sim.versions], ["completed failed cancelled", "web:fix worker:fix"]);
    assert.match(sim.last.error, /s_web was changed manually/);
  });

  it("a deployment overrides an earlier manual fix, and later scaling", () => {
    const sim = Shop.hung();
    sim.start(shop(3));
    sim.updateByHand("web", "web:fix");
    sim.start(shop(3));
    sim.updateByHand("web", "web:fix", 2);
    sim.short.add("hangs");
    assert.deepEqual(
      [sim.finish(), sim.versions],
      ["completed failed cancelled completed", "web:3 worker:3"],
    );
  });
});

describe("a deployment", () => {
  it("can be cancelled at any moment, also while leaders change", () => {
    for (let ms = 0; ms < 10_000; ms += 500) {
      const sim = new Shop(ms + 1);
      sim.up(shop(1));
      sim.lossRate = 0.1;
      sim.start(shop(2));
      sim.run(ms);
      sim.cancel();
      assert.deepEqual([sim.finish(), sim.versions], ["completed cancelled", "web:1 worker:1"], `${ms} ms`);
    }
  });

  it("leaves no job behind that would start after its cancellation", () => {
    const sim = new Shop();
    sim.start([
      service("migrate", "hangs", { job: true, task: { placement: { constraints: ["node.id==d"] } } }),
    ]);
    sim.run(1000);
    sim.cancel();
    sim.settle();
    sim.nodes("d");
    assert.deepEqual([sim.finish(), sim.versions], ["cancelled", ""]);
  });

  it("is not undone if it is immediate", () => {
    const sim = new Shop();
    sim.up(shop(1));
    sim.broken.set("web:2", TaskState.TASK_STATE_STARTING);
    assert.equal(sim.up(shop(2), { immediate: true }).state, "failed");
    assert.equal(sim.versions, "worker:2");
    assert.deepEqual([sim.up(undefined).state, sim.versions], ["completed", "web:1 worker:1"]);
  });

  it("prunes a service that the one ahead has yet to create", () => {
    const sim = new Shop();
    sim.start(shop(1));
    sim.up(shop(1).slice(0, 2), { prune: true });
    assert.equal(sim.versions, "web:1");
  });
});

describe("a rollback", () => {
  it("lists the possible targets after a failed fix, and retries the same target after its own failure", () => {
    const sim = new Shop();
    sim.up(shop(1));
    sim.up(shop(2));
    sim.up(shop(3, "broken:1"));
    assert.throws(
      () => sim.start(undefined),
      /deployment 2 still run\n.*before that: creel stack rollback s 1/,
    );
    sim.broken.set("migrate:1", TaskState.TASK_STATE_STARTING);
    assert.equal(sim.up(undefined, { rollbackTo: 1 }).state, "failed");
    sim.broken.clear();
    assert.deepEqual([sim.up(undefined).rollbackTo, sim.versions], [1, "web:1 worker:1"]);
  });
});
