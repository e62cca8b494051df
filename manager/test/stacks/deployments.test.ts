import assert from "node:assert/strict";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { STACK_VALUES } from "@creel/shared/kinds/deployment";
import { dataOf } from "../../src/state/secrets-and-configs.ts";
import { Cluster, service } from "./cluster.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);

const shop = (version: number, migration = `migrate:${version}`) => [
  service("db", "db:1"),
  service("migrate", migration, { job: true, after: { db: "healthy" } }),
  service("web", `web:${version}`, {
    after: { migrate: "completed" },
    mode: { $case: "replicated", value: { replicas: 2 } },
  }),
];
const volume = { mounts: [{ type: "volume", source: "s_data", target: "/data" }] };
const usesKey = { container: { secrets: [{ name: "s_key", file: { name: "key" } }] } };

describe("deployments", () => {
  it("keep the order and run each job once, also when leaders change and a second one waits", () => {
    for (let seed = SEED; seed < SEED + 10; seed++) {
      const sim = new Cluster(seed);
      sim.lossRate = 0.1;
      const migrated = new Map();
      sim.onApply = (view) => {
        for (const { id, state, spec } of sim.tasks("migrate")) {
          assert.ok(sim.running("db").length > 0, `seed ${seed}`);
          if (state === TaskState.TASK_STATE_COMPLETE) migrated.set(id, spec!.container!.image.at(-1));
        }
        const version = view.serviceByName("s_web")?.spec?.task?.container?.image.at(-1);
        assert.ok(!version || [...migrated.values()].includes(version), `seed ${seed}`);
      };
      sim.start(shop(1));
      sim.start(shop(2));
      sim.up(shop(3));
      assert.deepEqual(
        sim.history.map(({ state }) => state),
        ["completed", "completed", "completed"],
        `seed ${seed}`,
      );
      assert.deepEqual(
        [[...migrated.values()].join(), sim.images("web")],
        ["1,2,3", "web:3 web:3"],
        `seed ${seed}`,
      );
    }
  });

  it("roll back if no node can run a global service's image, and warn if none meets its constraints", () => {
    const sim = new Cluster();
    const agent = (image: string, placement: object) => [
      service("agent", image, { mode: { $case: "global", value: {} }, task: { placement } }),
    ];
    sim.up(agent("agent:1", {}));
    const failed = sim.up(agent("agent:2", { imagePlatforms: [{ os: "linux", architecture: "arm64" }] }));
    assert.match(failed.error, /no node fits: it needs linux\/arm64/);
    assert.equal(sim.images("agent"), "agent:1 agent:1 agent:1");
    const waiting = sim.up(agent("agent:3", { constraints: ["node.labels.gpu==yes"] }));
    assert.equal(waiting.state, "completed");
    assert.match(waiting.warnings.join(), /s_agent has no task yet: .*node.labels.gpu==yes/);
  });

  it("list the retained updates if only an unchanged service fails", () => {
    const sim = new Cluster();
    const db = service("db", "db:1", { task: { placement: { constraints: ["node.id==c"] } } });
    sim.up([db, service("web", "web:1")]);
    sim.kill("c");
    const { state, warnings } = sim.up([db, service("web", "web:2")]);
    assert.deepEqual([state, sim.images("web")], ["failed", "web:2"]);
    assert.match(warnings.join(), /keep their new version: s_web$/);
  });

  it("record nothing if nothing changes, or only lines of the file have moved", () => {
    const sim = new Cluster();
    sim.up(shop(1));
    assert.deepEqual(sim.start(shop(1)).actions, []);
    assert.equal(sim.up(shop(1).map((each) => ({ ...each, origin: "moved" }))).number, 1);
    assert.equal(sim.tasks("migrate").length, 1);
  });

  it("stop at a job that fails, undo what was updated, and run the job again the next time", () => {
    const sim = new Cluster();
    sim.up([...shop(1), service("worker", "worker:1")]);
    const next = [...shop(2, "broken:1"), service("worker", "worker:2")];
    assert.match(sim.up(next).error, /^c.yaml:migrate: service s_migrate failed on host-\w: exit 1$/);
    assert.deepEqual([sim.images("web"), sim.images("worker")], ["web:1 web:1", "worker:1"]);
    sim.broken.clear();
    sim.short.add("broken:1");
    assert.equal(sim.up(next).state, "completed");
    assert.deepEqual([sim.images("web"), sim.images("worker")], ["web:2 web:2", "worker:2"]);
  });

  it("undo a failed update with its secret, but leave a database that runs with its new image", () => {
    const sim = new Cluster();
    const stack = (db: string, web: string) => [
      service("db", db, { container: volume }),
      service("web", web, { ...usesKey, after: { db: "healthy" } }),
    ];
    sim.up(stack("db:1", "web:1"), { key: "old" });
    const { steps } = sim.up(stack("db:2", "broken:1"), { key: "new" });
    assert.match(steps[0]!.note, /may have converted the data/);
    assert.deepEqual([sim.images("db"), sim.images("web"), sim.keyOf("web")], ["db:2", "web:1", "old"]);
    assert.equal(`${dataOf(sim.view.secretByName("s_key")!)}`, "old");
    sim.up(stack("db:2", "web:1"), { key: "new" });
    assert.equal(sim.keyOf("web"), "new");
  });

  it("undo a worker whose volume the site still uses with the same earlier image, but not one with another", () => {
    const image = (name: string, digest: string, version: number) =>
      `${name}@sha256:${digest.repeat(63)}${version}`;
    for (const [digest, kept] of [
      ["a", 1],
      ["b", 2],
    ] as const) {
      const sim = new Cluster();
      const labels = { "com.docker.stack.namespace": "s", "creel.http.hosts": "shop.internal" };
      const update = { parallelism: 1, order: "start-first" };
      const stack = (version: number) => [
        service("worker", image("worker", digest, version), { container: volume }),
        service("web", image("web", "a", version), {
          container: volume,
          labels,
          update,
          after: { worker: "healthy" },
        }),
      ];
      sim.broken.set(image("web", "a", 2), TaskState.TASK_STATE_PREPARING);
      sim.up(stack(1));
      assert.equal(sim.up(stack(2)).state, "failed");
      assert.deepEqual(
        [sim.images("web"), sim.images("worker")],
        [image("web", "a", 1), image("worker", digest, kept)],
      );
    }
  });

  it("do not roll back other services for one that was already broken, or that opts out", () => {
    const sim = new Cluster();
    const unplaced = service("old", "old:1", { task: { placement: { constraints: ["node.labels.x==y"] } } });
    sim.up([unplaced, service("web", "web:1")]);
    assert.match(
      sim.up([unplaced, service("web", "web:2")]).error,
      /s_old cannot converge: no suitable node/,
    );
    assert.equal(sim.images("web"), "web:2");
    sim.up([service("web", "broken:1", { update: { parallelism: 1, failureAction: "pause" } })]);
    assert.equal(sim.view.serviceByName("s_web")!.updateStatus!.state, "paused");
  });

  it("keep a rotated secret until its file changes", () => {
    const sim = new Cluster();
    sim.up([service("web", "web:1", usesKey)], { key: "first" });
    sim.request("rotateSecret", { id: sim.view.secretByName("s_key")!.id, data: Buffer.from("rotated") });
    sim.run(20_000);
    sim.up([service("web", "web:2", usesKey)], { key: "first" });
    assert.match(sim.warnings[0]!, /was rotated since/);
    assert.equal(sim.keyOf("web"), "rotated");
    sim.up([service("web", "web:2", usesKey)], { key: "second" });
    assert.equal(sim.keyOf("web"), "second");
  });

  it("take over a service that has run once without running it again, and make it a job at its next change", () => {
    const sim = new Cluster();
    for (const { spec } of shop(1).filter((each) => each.spec.name !== "s_migrate"))
      sim.request("createService", { spec });
    sim.request("createService", {
      spec: service("migrate", "migrate:1", { task: { restart: { condition: "none" } } }).spec,
    });
    sim.run(10_000);
    assert.equal(sim.up(shop(1)).state, "completed");
    assert.equal(sim.tasks("migrate").length, 1);
    assert.equal(sim.up(shop(2)).changes[0]!.action, "replace");
    assert.equal(sim.view.serviceByName("s_migrate")!.spec!.mode!.$case, "replicatedJob");
    assert.equal(sim.images("web"), "web:2 web:2");
  });

  it("are restored as a whole, step by step, also those of single services", () => {
    const sim = new Cluster();
    sim.up([service("web", "web:1", usesKey), service("api", "api:1")], { key: "first" });
    sim.up([service("api", "api:2")], { partial: true });
    sim.up([service("web", "web:3", usesKey), service("api", "api:3"), service("more", "more:1")], {
      key: "third",
    });
    assert.equal(sim.up(undefined, { rollbackValues: "restore" }).rollbackTo, 2);
    assert.deepEqual(
      [sim.images("web"), sim.keyOf("web"), sim.images("api"), sim.view.serviceByName("s_more")],
      ["web:1", "first", "api:2", undefined],
    );
    assert.equal(sim.up(undefined).rollbackTo, 1);
    assert.throws(() => sim.start(undefined), /has no earlier deployment/);
  });

  it("are deleted with their values after ten newer ones, or with their stack", () => {
    const sim = new Cluster();
    for (let i = 1; i <= 12; i++) sim.up([service("web", `web:${i}`)], { key: `key ${i}` });
    assert.deepEqual([sim.history.length, sim.history[0]!.number], [10, 3]);
    sim.request("removeService", sim.view.serviceByName("s_web")!.id);
    sim.run(15 * 60_000, 60_000);
    assert.deepEqual([sim.history.length, sim.view.of(STACK_VALUES).size], [0, 0]);
  });

  it("place a volume where a later service can share it, and a task where its sidecar can follow", () => {
    const sim = new Cluster();
    const onC = { placement: { constraints: ["node.id==c"] } };
    const { state } = sim.up([
      service("db", "db:1", { container: volume }),
      service("dump", "dump:1", { container: volume, task: onC, after: { db: "healthy" } }),
      service("vpn", "vpn:1"),
      service("side", "side:1", {
        container: { ...volume, runOptions: { networkOf: "s_vpn" } },
        after: { vpn: "started" },
      }),
    ]);
    assert.equal(state, "completed");
    assert.deepEqual(
      ["db", "dump", "vpn", "side"].map((key) => sim.running(key)[0]!.nodeId),
      ["c", "c", "c", "c"],
    );
  });

  it("fail for a server that keeps exiting, and reject a dependency cycle", () => {
    const sim = new Cluster();
    const cycle = [
      service("a", "a:1", { after: { b: "started" } }),
      service("b", "b:1", { after: { a: "started" } }),
    ];
    assert.throws(() => sim.start(cycle), /depend on each other: s_a → s_b → s_a/);
    assert.match(sim.up([service("init", "migrate:1")]).error, /keeps exiting with code 0.*restart: "no"/);
  });
});
