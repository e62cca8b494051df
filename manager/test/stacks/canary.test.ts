import assert from "node:assert/strict";
import { Availability } from "@creel/shared/gen/cluster/v1/objects.ts";
import { CanaryCounts } from "@creel/shared/gen/cluster/v1/probation.ts";
import { canaryLinks, isHolding, toCanary } from "@creel/shared/kinds/canary";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { verdictOf } from "../../src/diagnostics/causes/verdict.ts";
import { isChanging } from "../../src/features/services/scaling/spare-replicas.ts";
import { canarySplit, servingTasks } from "../../src/state/feature-state/mod.ts";
import { isLive } from "../../src/state/store/mod.ts";
import { CanaryCluster, holding, type Options, STACK, shop } from "./canary-cluster.ts";
import { service } from "./cluster.ts";
import { site } from "./probed-cluster.ts";

const counts = (requests: number, errors: number, oldErrors: number) =>
  CanaryCounts.fromPartial({
    old: { requests: 10_000, errors: oldErrors, latencies: [0, 10_000] },
    canary: { requests, errors, latencies: [requests] },
  });

describe("a canary", () => {
  it("runs after the migration, and gets its share until it is promoted", async () => {
    const sim = new CanaryCluster(shop(1));
    const seen = sim.watch();
    const { canary } = await sim.hold(shop(2));
    await sim.probeFor(200_000);
    sim.changeLeader();
    await sim.probeFor(200_000);
    assert.deepEqual(
      [sim.last.state, sim.versions, sim.images("worker")],
      ["running", "4 web:1, 1 web:2", "worker:1"],
    );
    assert.equal(sim.tasks("migrate").at(-1)?.spec.container.image, "migrate:2");
    assert.deepEqual(canary?.waiting, [{ name: "s_worker", reason: "has no route" }]);
    assert.deepEqual(canaryLinks(sim.last), [`https://shop.internal/?creel-canary=${sim.split?.secret}`]);
    assert.deepEqual(
      sim.split?.tasks.map(({ id }) => id),
      [sim.taskOf("web:2").id],
    );

    sim.promote();
    assert.equal((await sim.finish()).state, "completed");
    assert.deepEqual([sim.versions, sim.images("worker")], ["4 web:2", "worker:2"]);
    assert.deepEqual(seen, ["web:1", "web:1 10%", "web:2"]);
  });

  it("gets a higher share only with the replicas for it, and a lower one at once", async () => {
    const sim = await holding({}, 0);
    const { id } = sim.split!;
    sim.onApply = () => assert.ok(sim.split?.percent !== 60 || sim.split.tasks.length === 3);
    sim.promote(60);
    await sim.probeUntil(() => sim.split?.percent === 60);
    assert.equal(sim.versions, "4 web:1, 3 web:2");
    sim.onApply = () => {};
    sim.promote(25);
    await sim.probeFor(10_000);
    assert.deepEqual([sim.versions, sim.split?.percent, sim.split?.id], ["4 web:1, 1 web:2", 25, id]);
  });

  it("can be promoted before it has passed its checks", async () => {
    const sim = new CanaryCluster(shop(1));
    await sim.beginProbation(shop(2), { canaryPercent: 10 });
    sim.promote();
    assert.deepEqual([(await sim.finish()).state, sim.versions], ["completed", "4 web:2"]);
  });

  it("gets no visitor if it fails its checks", async () => {
    const sim = new CanaryCluster(shop(1));
    const seen = sim.watch();
    sim.respond = (image) => (image === "web:2" ? 500 : 200);
    assert.ok((await sim.hold(shop(2))).undone);
    await sim.finish();
    assert.deepEqual([sim.versions, seen], ["4 web:1", ["web:1"]]);
  });

  it("restarts a crashed task of either version as that version, and is promoted all the same", async () => {
    const sim = await holding();
    const { slot } = sim.taskOf("web:2");
    const beside = sim
      .running("web")
      .find((task) => task.slot === slot && task.spec.container.image === "web:1")!;
    const alone = sim.running("web").find((task) => task.slot !== slot)!;
    for (const { id } of [sim.taskOf("web:2"), beside, alone]) {
      sim.fail(id);
      await sim.probeFor(20_000);
      assert.deepEqual(
        [sim.versions, sim.serving(), sim.split?.tasks.length],
        ["4 web:1, 1 web:2", "web:1", 1],
      );
    }
    sim.promote();
    assert.deepEqual([(await sim.finish()).error, sim.versions], ["", "4 web:2"]);
  });

  it("gets no other visitors while the only old task restarts", async () => {
    const sim = await holding({ mode: { $case: "replicated", value: { replicas: 1 } } });
    const seen = sim.watch();
    sim.fail(sim.taskOf("web:1").id);
    await sim.probeFor(20_000);
    assert.deepEqual(seen, ["web:1 10%", " 10%", "web:1 10%"]);
  });

  for (const image of ["web:1", "web:2"]) {
    it(`keeps both versions when the node of a task of ${image} is lost`, async () => {
      const sim = await holding();
      sim.kill(sim.taskOf(image).nodeId);
      await sim.probeFor(60_000);
      assert.deepEqual([sim.versions, sim.split?.tasks.length], ["4 web:1, 1 web:2", 1]);
    });

    it(`keeps all ready tasks while the node of a task of ${image} is drained`, async () => {
      const sim = await holding();
      const { id, meta, spec } = sim.view.node(sim.taskOf(image).nodeId)!;
      sim.onApply = () => assert.ok(servingTasks(sim.view, sim.web).length >= 4);
      const drained = { ...spec, availability: Availability.AVAILABILITY_DRAIN };
      sim.request("updateNode", { id, version: meta?.version, spec: drained });
      await sim.probeFor(60_000);
      assert.deepEqual([sim.versions, sim.split?.tasks.length], ["4 web:1, 1 web:2", 1]);
      assert.ok(sim.running("web").every(({ nodeId }) => nodeId !== id));
    });
  }

  it("keeps its share when the service is scaled, and a failure keeps that scale", async () => {
    const sim = await holding({}, 25);
    assert.equal(isChanging(sim.view, sim.web), false);
    for (const [replicas, versions] of [
      [1, "1 web:1, 1 web:2"],
      [0, "1 "],
      [10, "10 web:1, 3 web:2"],
    ] as const) {
      sim.scale(replicas);
      await sim.probeFor(20_000);
      assert.deepEqual([sim.versions, sim.split?.percent], [versions, 25]);
      assert.equal(verdictOf(sim.view, sim.web, sim.now, { since: 0, timeoutMs: 0 }).state, "converged");
    }
    sim.canaryCounts = counts(100, 100, 0);
    await sim.finish();
    assert.equal(sim.versions, "10 web:1");
  });

  it("keeps the old version's replicas until the promotion, if the release has fewer", async () => {
    const sim = new CanaryCluster(shop(1));
    await sim.hold(shop(2, { mode: { $case: "replicated", value: { replicas: 2 } } }), 50);
    assert.equal(sim.versions, "4 web:1, 2 web:2");
    sim.promote();
    assert.deepEqual([(await sim.finish()).error, sim.versions], ["", "2 web:2"]);
  });

  it("stops no old task to make room, and keeps its share if a higher one does not fit", async () => {
    const sim = new CanaryCluster(undefined);
    for (const { id, status, description } of sim.view.nodes())
      sim.setNode(id, status, {
        ...description!,
        resources: { ...description!.resources!, memoryBytes: 2e9 },
      });
    const web = { task: { reservations: { memoryBytes: 1e9 } } };
    await sim.deploy(shop(1, web));
    await sim.hold(shop(2, web));
    const old = servingTasks(sim.view, sim.web).map(({ id }) => id);
    const first = sim.taskOf("web:2").id;
    sim.onApply = () =>
      assert.ok(sim.split?.percent === 10 && sim.split.tasks.some(({ id }) => id === first));
    sim.promote(100);
    await sim.probeFor(30_000);
    sim.onApply = () => {};
    assert.deepEqual([servingTasks(sim.view, sim.web).map(({ id }) => id), sim.split?.percent], [old, 10]);
    const { State, Percent, ShareError } = toCanary(sim.last, sim.last.canary!);
    assert.deepEqual([State, Percent, sim.tasks("web").filter(isLive).length], ["holding", 10, 5]);
    assert.match(ShareError ?? "", /cannot get 100%.*s_web cannot converge.*insufficient/);
    sim.promote(50);
    await sim.probeUntil(() => sim.split?.percent === 50);
    assert.equal(sim.last.canary?.shareError, undefined);
    sim.promote();
    assert.deepEqual([(await sim.finish()).error, sim.versions], ["", "4 web:2"]);
  });

  for (const failureAction of ["pause", "continue", "rollback"] as const)
    it(`is rolled back if it is clearly worse, with failure_action ${failureAction}`, async () => {
      const sim = await holding({ update: { parallelism: 1, order: "start-first", failureAction } }, 1);
      const [seen, old] = [sim.watch(), servingTasks(sim.view, sim.web).map(({ id }) => id)];
      sim.canaryCounts = counts(100, 100, 100);
      const { error, canary } = await sim.finish();
      assert.match(error, /s_web failed as a canary: .* returns errors to visitors/);
      assert.equal(canary?.services[0]?.figures?.fresh?.errors, 100);
      assert.deepEqual([sim.running("web").map(({ id }) => id), seen], [old, ["web:1 1%", "web:1"]]);
    });

  it("stays if it is as flaky as the old version, and stores its figures seldom", async () => {
    const sim = await holding();
    const times = new Set<number>();
    let requests = 1000;
    const end = sim.now + 60_000;
    await sim.probeUntil(() => {
      sim.canaryCounts = counts(++requests, 50, 500);
      times.add(sim.last.canary?.services[0]?.figures?.at ?? 0);
      return sim.now >= end;
    });
    assert.ok(isHolding(sim.last) && times.size >= 3 && times.size <= 6);
    const { old, fresh } = sim.last.canary!.services[0]!.figures!;
    assert.deepEqual([old?.errors, fresh?.errors], [500, 50]);
    assert.ok(fresh!.medianMs! < fresh!.p95Ms! && fresh!.p95Ms! < old!.medianMs!);
  });

  for (const [title, end] of [
    ["a rollback", (sim: CanaryCluster) => sim.start(undefined)],
    ["a cancellation", (sim: CanaryCluster) => sim.request("cancelDeployments", { stack: "s", number: 0 })],
    ["the removal of the history", (sim: CanaryCluster) => sim.request("forgetStack", "s")],
  ] as const)
    it(`ends at once with ${title}, which replaces no old task`, async () => {
      const sim = await holding();
      const [seen, old] = [sim.watch(), servingTasks(sim.view, sim.web).map(({ id }) => id)];
      end(sim);
      sim.settle();
      assert.deepEqual(seen, ["web:1 10%", "web:1"]);
      await sim.probeFor(60_000);
      assert.deepEqual([sim.running("web").map(({ id }) => id), sim.images("worker")], [old, "worker:1"]);
      assert.ok(sim.history.every(hasEnded));
    });

  it("is replaced by the next deployment, and is no target for a rollback", async () => {
    const sim = await holding();
    const { id } = sim.split!;
    await sim.hold(shop(3));
    assert.deepEqual(sim.warnings, ["Replacing the canary of deployment 2"]);
    assert.equal(sim.history[1]?.error, "its canary was replaced by deployment 3");
    sim.fail(sim.taskOf("web:1").id);
    await sim.probeFor(20_000);
    assert.equal(sim.versions, "4 web:1, 1 web:3");
    assert.notEqual(sim.split?.id, id);
    assert.deepEqual([(await sim.deploy(shop(3))).number, sim.versions], [4, "4 web:3"]);
    assert.deepEqual([(await sim.deploy(undefined)).rollbackTo, sim.versions], [1, "4 web:1"]);
  });

  it("gives the next deployment no data to lose", async () => {
    const sim = new CanaryCluster(shop(1));
    await sim.hold(
      shop(2, { container: { mounts: [{ type: "volume", source: "s_new", target: "/data" }] } }),
    );
    assert.ok(isHolding(sim.last));
    const other = { container: { mounts: [{ type: "volume", source: "s_other", target: "/data" }] } };
    assert.deepEqual([(await sim.deploy(shop(3, other))).error, sim.last.losses], ["", []]);
  });

  it("keeps the old value of a secret for the old version, and refuses a rotation", async () => {
    const web = { container: { secrets: [{ name: "s_key", file: { name: "key" } }] } };
    const sim = new CanaryCluster(undefined);
    assert.equal((await sim.deploy(shop(1, web), { key: "one" })).error, "");
    await sim.hold(shop(1, web), 10, { key: "two" });
    sim.fail(servingTasks(sim.view, sim.web)[0]!.id);
    await sim.probeFor(20_000);
    const revisions = sim.running("web").map(({ spec }) => spec.container.secrets[0]?.revision);
    assert.deepEqual(revisions.sort(), [1, 1, 1, 1, 2]);
    const { id, meta } = sim.view.secretByName("s_key")!;
    const rotation = { id, version: meta?.version, data: Buffer.from("three") };
    assert.throws(() => sim.request("rotateSecret", rotation), /s_web cannot be updated: it runs a canary/);
  });

  it("refuses a third version, but lets the stack's other services restart", async () => {
    const sim = await holding();
    const { id, meta, spec } = sim.web;
    const version = meta?.version;
    const forced = { ...spec, task: { ...spec.task, forceUpdate: 1 } };
    assert.throws(() => sim.request("updateService", { id, version, spec: forced }), /it runs a canary/);
    assert.throws(() => sim.request("updateService", { id, version, rollback: true }), /it runs a canary/);
    assert.throws(() => sim.request("restartService", id), /it runs a canary/);
    sim.request("restartService", sim.view.serviceByName("s_worker")!.id);
    await sim.probeFor(20_000);
    sim.promote();
    assert.deepEqual([(await sim.finish()).error, sim.images("worker")], ["", "worker:2"]);
  });

  it("is not promoted over a manual change of a service that waits, nor under another number", async () => {
    const sim = await holding();
    assert.throws(() => sim.promote(undefined, 1), /is deployment 2, not 1/);
    assert.throws(() => sim.promote(101), /between 0% and 100%/);
    const { id, meta, spec } = sim.view.serviceByName("s_worker")!;
    sim.request("updateService", {
      id,
      version: meta?.version,
      spec: { ...spec, labels: { ...STACK, a: "b" } },
    });
    assert.throws(() => sim.promote(), /s_worker was changed manually/);
  });

  it("gives all services their share at once", async () => {
    const stack = (version: number) => [
      site("api", `api:${version}`, { labels: { "creel.http.hosts": "api.internal" } }),
      site("web", `web:${version}`, { after: { api: "healthy" } }),
    ];
    const sim = new CanaryCluster(stack(1));
    sim.onApply = () =>
      assert.equal(canarySplit(sim.view, sim.view.serviceByName("s_api")!)?.id, sim.split?.id);
    await sim.hold(stack(2));
    assert.deepEqual(
      [sim.split?.percent, sim.serving("api"), sim.images("api")],
      [10, "api:1", "api:1 api:2"],
    );
  });
});

describe("a canary's other services", () => {
  const routed = (more: Options) => (version: number) =>
    site("other", `other:${version}`, { labels: { "creel.http.hosts": "other.internal" }, ...more });
  const SCHEDULE = { job: true, labels: { ...STACK, "creel.schedule": "0 3 1 1 *" } };
  const VOLUME = { container: { mounts: [{ type: "volume", source: "s_data", target: "/data" }] } };
  const cases: [RegExp, (version: number) => ReturnType<typeof service> | never[]][] = [
    [/^has a schedule/, (version) => service("other", `migrate:${version}`, SCHEDULE)],
    [
      /^runs after s_web/,
      (version) => service("other", `migrate:${version}`, { job: true, after: { web: "started" } }),
    ],
    [/^cannot run in two versions \(writes to/, routed(VOLUME)],
    [/^runs on every node/, routed({ mode: { $case: "global", value: {} } })],
    [
      /^keeps its tasks/,
      (version) => routed({ mode: { $case: "replicated", value: { replicas: version } } })(1),
    ],
    [
      /^changes its published/,
      (version) =>
        routed({ endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 + version }] } })(version),
    ],
    [
      /^changes its routes/,
      (version) => routed({ labels: { "creel.http.hosts": `v${version}.internal` } })(version),
    ],
    [/^is new/, (version) => (version === 1 ? [] : routed({})(version))],
    [/^is removed/, (version) => (version === 1 ? routed({})(version) : [])],
  ];
  for (const [reason, other] of cases)
    it(`wait for the promotion: ${reason.source.slice(1).replace("\\(", "")}`, async () => {
      const stack = (version: number) => [site("web", `web:${version}`), other(version)].flat();
      const sim = new CanaryCluster(stack(1));
      const specOf = () => sim.view.serviceByName("s_other")?.spec;
      const before = specOf();
      const { canary } = await sim.hold(stack(2), 10, { prune: true });
      assert.match(canary?.waiting[0]?.reason ?? "", reason);
      assert.deepEqual([sim.split?.percent, specOf()], [10, before]);
      sim.promote();
      assert.equal((await sim.finish()).error, "");
      assert.notDeepEqual(specOf(), before);
    });

  it("refuse it if its new forward authentication needs one that does not exist yet", async () => {
    const sim = new CanaryCluster([site("web", "web:1")]);
    const labels = { "creel.http.forward-auth": "http://auth:80/check" };
    const { error } = await sim.hold([site("web", "web:2", { labels }), service("auth", "auth:1")]);
    assert.match(error, /canary of s_web depends on s_auth/);
  });

  it("refuse it if it depends on one that waits, or if none takes a share", async () => {
    const stack = (web: number, db: number) => [
      service("db", `db:${db}`),
      service("pool", "pool:1", { after: { db: "started" } }),
      site("web", `web:${web}`, { after: { pool: "started" } }),
    ];
    const sim = new CanaryCluster(stack(1, 1));
    assert.match((await sim.hold(stack(2, 2))).error, /canary of s_web depends on s_db, .* it has no route/);
    assert.match((await sim.hold(stack(1, 2))).error, /no changed service can take .*s_db has no route/);
    assert.deepEqual([sim.last.refused, sim.images("db"), sim.versions], [true, "db:1", "1 web:1"]);
    assert.ok(isHolding(await sim.hold(stack(2, 1))));
  });
});
