import assert from "node:assert/strict";
import { TaskLoad } from "@creel/shared/gen/cluster/v1/load.ts";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { FEATURES } from "../../src/all-features.ts";
import { eventsOf } from "../../src/diagnostics/events.ts";
import { serviceHealth } from "../../src/diagnostics/status/services.ts";
import { whyService } from "../../src/diagnostics/why/service.ts";
import { LoadScaler } from "../../src/features/services/scaling/load/controller.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { replicasIn, withReplicas } from "../../src/state/feature-state/scaling-rule.ts";
import { Cluster, service } from "../stacks/cluster.ts";

const RULE = {
  "com.docker.stack.namespace": "s",
  "creel.scale.min": "2",
  "creel.scale.max": "10",
  "creel.scale.down-after": "30s",
};
const QUEUE = { ...RULE, "creel.scale.metric": ":80/queue", "creel.scale.metric.target": "100" };
const worker = (image: string, more = {}) => [service("worker", image, { labels: QUEUE, ...more })];

/** A stack with an autoscaler, whose tasks report the load that the test sets. */
class Scaling extends Cluster {
  /** If undefined, the tasks do not respond. */
  queue: number | undefined = 0;
  /** The cores that a task of this age uses. */
  cores: (ageMs: number) => number = () => 0;
  rounds = 0;
  readonly #seconds = new Map<string, number>();
  readonly #scaler = new LoadScaler({
    sample: async (_, measured) => {
      this.rounds++;
      const tasks = measured
        .flatMap((each) => each.tasks)
        .map(({ id, runningSince }) => {
          const seconds = (this.#seconds.get(id) ?? 0) + 2 * this.cores(this.now - runningSince);
          this.#seconds.set(id, seconds);
          const load = {
            metric: this.queue,
            obstacle: "answers :80/queue with status 404",
            cpu: { seconds, readAt: this.now },
          };
          return [id, TaskLoad.fromPartial(load)] as const;
        });
      return { at: this.now, activity: undefined, tasks: new Map(tasks) };
    },
    record: () => {},
  });

  async pass(ms: number): Promise<void> {
    const context = {
      view: () => this.view,
      propose: async (actions) => void this.apply(...actions),
      clock: { now: () => this.now },
    } as ControllerContext;
    for (const end = this.now + ms; this.now < end; this.run(2_000)) await this.#scaler.run(context);
  }

  get worker(): Service {
    return this.view.serviceByName("s_worker") as Service;
  }

  get replicas(): number {
    return replicasIn(this.worker.spec);
  }

  update(spec: ServiceSpec, replicas?: "set" | "kept" | "declared", rollback = false): string[] {
    const { id, meta } = this.worker;
    return this.request("updateService", { id, version: meta?.version, spec, rollback, replicas }).warnings;
  }

  get #facts() {
    return { view: this.view, now: this.now, sources: FEATURES };
  }

  get why(): string {
    return whyService(this.#facts, this.worker)
      .causes.map(({ text }) => text)
      .join("\n");
  }

  get problems(): string {
    const health = serviceHealth(this.#facts, this.worker);
    const detected = [
      ...health.problems,
      ...FEATURES.flatMap((each) => each.problems?.(this.#facts, [health]) ?? []),
    ];
    return detected
      .filter(({ Severity }) => Severity !== "pending")
      .map((each) => `${each.Kind}: ${each.Summary}: ${each.causes().join("; ")}`)
      .join("\n");
  }
}

/** After two releases, with seven replicas. */
async function busy(more = {}): Promise<Scaling> {
  const sim = new Scaling();
  sim.up(worker("worker:1", more));
  sim.up(worker("worker:2", more));
  assert.equal(sim.replicas, 2);
  sim.queue = 700;
  await sim.pass(10_000);
  assert.equal(sim.replicas, 7);
  return sim;
}

describe("an autoscaled service", () => {
  it("scales without an update, and reports the counts in why and in events", async () => {
    const sim = new Scaling();
    sim.up(worker("worker:1"));
    sim.up(worker("worker:2"));
    const before = sim.worker;
    const events: unknown[] = [];
    sim.onApply = (view, changes) => {
      for (const { type, attributes } of eventsOf(changes, () => view))
        if (type === "service") events.push(attributes);
    };
    sim.queue = 430;
    await sim.pass(10_000);
    const { previousSpec, updateStatus, specVersion } = sim.worker;
    assert.deepEqual(
      [previousSpec, updateStatus, specVersion],
      [before.previousSpec, before.updateStatus, before.specVersion],
    );
    assert.equal(sim.worker.meta?.updatedAt, before.meta?.updatedAt);
    assert.equal(sim.running("worker").length, 5);
    const cause = "430 reported by the service, at 100 for each replica";
    assert.deepEqual(events, [
      { name: "s_worker", "replicas.old": "2", "replicas.new": "5", cause, "load.metric": "430" },
    ]);
    assert.ok(sim.why.includes(`scaled from 2 to 5: ${cause}`), sim.why);
  });

  it("keeps its replica count through deployments, failed deployments and rollbacks", async () => {
    const sim = await busy();
    assert.deepEqual(sim.start(worker("worker:2")).actions, []);
    const three = { mode: { $case: "replicated", value: { replicas: 3 } } };
    assert.equal(sim.up(worker("worker:3", three)).state, "completed");
    assert.match(sim.warnings.join(), /s_worker has 7 replicas, not 3/);
    assert.equal(sim.up(worker("broken:1")).state, "failed");
    assert.equal(sim.replicas, 7);
    assert.equal(sim.up(undefined, { rollbackTo: 3 }).state, "completed");
    assert.equal(sim.running("worker").length, 7);
  });

  it("keeps its replica count through a manual or automatic rollback", async () => {
    const sim = await busy({ update: { failureAction: "rollback" } });
    sim.update(sim.worker.spec, "kept", true);
    sim.run(60_000);
    assert.equal(sim.images("worker"), Array(7).fill("worker:1").join(" "));
    const { spec } = sim.worker;
    sim.update({ ...withReplicas(spec, 2), task: service("", "broken:1").spec.task }, "kept");
    sim.run(120_000);
    assert.deepEqual(
      [sim.worker.updateStatus?.state, sim.running("worker").length],
      ["rollback_completed", 7],
    );
  });

  it("is not scaled while it is deployed", async () => {
    const sim = await busy();
    sim.start(worker("worker:3"));
    sim.queue = 1_000;
    while (!sim.history.every(hasEnded)) {
      assert.equal(sim.replicas, 7);
      await sim.pass(2_000);
    }
    await sim.pass(20_000);
    assert.deepEqual([sim.history.at(-1)?.state, sim.replicas], ["completed", 10]);
  });

  it("continues from a manual replica count, rejects one outside the rule, and stays stopped", async () => {
    const sim = await busy();
    const set = (replicas: number) => sim.update(withReplicas(sim.worker.spec, replicas), "set").join();
    sim.queue = 0;
    await sim.pass(26_000);
    assert.match(set(9), /continues from 9 and keeps it between 2 and 10/);
    await sim.pass(26_000);
    assert.equal(sim.replicas, 9);
    assert.throws(() => set(11), /cannot have 11 replicas, as its rule keeps it between 2 and 10.*--max 11/);
    assert.throws(() => set(1), /--min 1/);
    assert.match(set(0), /s_worker is stopped/);
    sim.update({ ...sim.worker.spec, labels: { ...QUEUE, note: "stopped" } }, "kept");
    sim.queue = 700;
    const { rounds } = sim;
    await sim.pass(60_000);
    assert.deepEqual([sim.replicas, sim.rounds], [0, rounds]);
    sim.up(worker("worker:2"));
    assert.equal(sim.running("worker").length, 2);
  });

  it("is a problem while it stays at its maximum", async () => {
    const sim = await busy();
    sim.queue = 5_000;
    await sim.pass(20_000);
    assert.deepEqual([sim.replicas, sim.problems], [10, ""]);
    await sim.pass(30_000);
    assert.match(
      sim.problems,
      /^at-maximum: s_worker stays at its maximum of 10 replicas: 5000 reported by the service/,
    );
    sim.queue = 500;
    await sim.pass(16_000);
    assert.deepEqual([sim.replicas, sim.problems], [10, ""]);
  });

  it("keeps its replica count and reports a problem while its load is unknown", async () => {
    const sim = await busy();
    sim.queue = undefined;
    await sim.pass(300_000);
    assert.equal(sim.replicas, 7);
    assert.match(sim.problems, /^load-unknown: .*s_worker\.\d answers :80\/queue with status 404$/);
    sim.queue = 0;
    await sim.pass(4_000);
    assert.deepEqual([sim.replicas, sim.problems], [7, ""]);
  });

  for (const image of ["worker:2", "worker:3"])
    it(`is a problem if it does not fit, which does not fail a deployment of ${image}`, async () => {
      const placed = { task: { placement: { maxReplicas: 2 } } };
      const sim = await busy(placed);
      sim.queue = 1_000;
      await sim.pass(60_000);
      assert.equal(sim.replicas, 7);
      assert.match(
        sim.problems,
        /^replicas-missing: s_worker: 6 of 7 tasks running: .*at most 2 of the service on a node/,
      );
      assert.match(sim.why, /does not scale up while replicas are waiting for capacity/);
      assert.equal(sim.up([...worker(image, placed), service("other", "other:1")]).state, "completed");
      assert.equal(sim.images("worker"), Array(6).fill(image).join(" "));
    });

  it("gets no more replicas of a version whose update has failed", async () => {
    const sim = await busy();
    sim.update({ ...sim.worker.spec, task: service("", "broken:1").spec.task }, "kept");
    sim.queue = 1_000;
    await sim.pass(120_000);
    assert.deepEqual([sim.worker.updateStatus?.state, sim.replicas], ["paused", 7]);
    assert.match(sim.why, /does not scale up while its update is paused/);
  });

  it("gets no more replicas while none is ready", async () => {
    const sim = new Scaling();
    sim.queue = 5_000;
    sim.up(worker("broken:1"));
    await sim.pass(60_000);
    assert.equal(sim.replicas, 2);
  });

  it("takes the CPUs of its nodes for a limit that is above them", async () => {
    const sim = new Scaling();
    const labels = { ...RULE, "creel.scale.cpu": "50%" };
    sim.up([service("worker", "worker:1", { labels, task: { limits: { nanoCpus: 16e9 } } })]);
    sim.cores = () => 5.6 / sim.running("worker").length;
    await sim.pass(120_000);
    assert.equal(sim.replicas, 3);
    assert.match(sim.why, /5\.6 cores in use, at 2 for each replica/);
  });

  it("scales by a fraction of its CPU limit, ignoring startup usage", async () => {
    const sim = new Scaling();
    const labels = { ...RULE, "creel.scale.cpu": "50%" };
    sim.up([service("worker", "worker:1", { labels, task: { limits: { nanoCpus: 2e9 } } })]);
    sim.cores = (ageMs) => (ageMs < 12_000 ? 2 : 2.8 / sim.running("worker").length);
    await sim.pass(120_000);
    assert.deepEqual(
      sim.worker.scaling?.changes.map(({ to }) => to),
      [3],
    );
    assert.match(sim.why, /2\.8 cores in use, at 1 for each replica/);
  });
});
