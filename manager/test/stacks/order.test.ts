import assert from "node:assert/strict";
import { NetworkSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { Cluster, service } from "./cluster.ts";

const labels = { "com.docker.stack.namespace": "s" };
const writing = (source: string) => ({
  container: { mounts: [{ type: "volume", source, target: "/data" }] },
});
const names = (sim: Cluster) =>
  sim.view
    .services()
    .map(({ spec }) => spec?.name)
    .sort()
    .join(" ");

describe("jobs of a deployment", () => {
  const stack = ({ web = "web:1", data = "s_one", replicas = 1 } = {}) => [
    service("db", "db:1", writing(data)),
    service("migrate", "migrate:1", { job: true, after: { db: "healthy" } }),
    service("seed", "migrate:2", { job: true, after: { migrate: "completed" } }),
    service("web", web, {
      after: { migrate: "completed" },
      mode: { $case: "replicated", value: { replicas } },
    }),
  ];
  const runs = (sim: Cluster) => [sim.tasks("migrate").length, sim.tasks("seed").length];

  it("run before a service that waits for them is replaced, but not when it is scaled", () => {
    const sim = new Cluster();
    sim.up(stack());
    sim.up(stack({ replicas: 2 }));
    assert.deepEqual(runs(sim), [1, 1]);
    sim.onApply = () => {
      const done = sim.tasks("migrate").filter(({ state }) => state === TaskState.TASK_STATE_COMPLETE);
      assert.ok(!sim.images("web").includes("web:2") || done.length === 2);
    };
    assert.equal(sim.up(stack({ web: "web:2" })).state, "completed");
    assert.deepEqual(runs(sim), [2, 1]);
  });

  it("run for a database with another volume, and for one that was created after their last run", () => {
    const sim = new Cluster();
    sim.up(stack());
    sim.up(stack({ data: "s_two" }), { acceptLosses: ["data:one:two"] });
    assert.deepEqual(runs(sim), [2, 2]);
    sim.request("removeService", sim.view.serviceByName("s_db")?.id);
    sim.run(5_000);
    sim.up(stack({ data: "s_two" }).slice(0, 1), { partial: true });
    sim.up(stack({ data: "s_two" }));
    assert.deepEqual(runs(sim), [3, 3]);
    sim.up(stack({ data: "s_two" }));
    assert.deepEqual(runs(sim), [3, 3]);
  });
});

describe("a service without a restart policy", () => {
  it("runs once if it exits with 0, even if it was being restarted until then", () => {
    const sim = new Cluster();
    assert.equal(sim.up([service("init", "migrate:1", { mayEnd: true })]).state, "completed");
    sim.run(120_000);
    assert.equal(sim.tasks("init").length, 1);

    sim.request("createService", { spec: service("old", "migrate:1").spec });
    sim.run(30_000);
    assert.equal(sim.up([service("old", "migrate:1", { mayEnd: true })]).state, "completed");
    const ids = () => sim.tasks("old").map(({ id }) => id);
    const before = ids();
    sim.run(120_000);
    assert.deepEqual(ids(), before);
  });

  it("may exit with 0 in each version, but not when it replaces a running task", () => {
    const sim = new Cluster();
    for (const image of ["migrate:1", "migrate:2"])
      assert.equal(sim.up([service("init", image, { mayEnd: true })]).state, "completed");
    sim.up([service("worker", "worker:1", { mayEnd: true })]);
    assert.equal(sim.up([service("worker", "migrate:1", { mayEnd: true })]).state, "failed");
    assert.equal(sim.images("worker"), "worker:1");
  });

  it("is restarted after a failure, and is not updated only to add a setting that it was deployed without", () => {
    const sim = new Cluster();
    sim.up([service("web", "web:1")]);
    assert.deepEqual(sim.up([service("web", "web:1", { mayEnd: true })]).changes, []);
    sim.up([service("web", "web:2", { mayEnd: true })]);
    const [first] = sim.running("web");
    sim.fail(first?.id ?? "");
    sim.run(120_000);
    assert.equal(sim.images("web"), "web:2");
    assert.notEqual(sim.running("web")[0]?.id, first?.id);
  });
});

describe("a deployment that removes services", () => {
  const port = {
    endpoint: { ports: [{ publishedPort: 8080, targetPort: 80, protocol: "tcp", publishMode: "host" }] },
  };
  const route = { labels: { ...labels, "creel.http.hosts": "a.test", "creel.http.port": "80" } };

  it("removes them last, and not if it fails", () => {
    const sim = new Cluster();
    sim.up([service("old", "old:1")]);
    assert.match(
      sim.up([service("new", "broken:1")], { prune: true }).warnings.join(),
      /s_old was not removed/,
    );
    assert.equal(sim.images("old"), "old:1");
    sim.onApply = () => assert.ok(sim.view.serviceByName("s_old") || sim.images("new") === "new:1");
    sim.up([service("new", "new:1")], { prune: true });
    assert.equal(names(sim), "s_new");
  });

  const network = { task: { hostNetwork: true } };

  for (const [what, options] of Object.entries({ port, route, volume: writing("s_data"), network }))
    it(`removes one first whose ${what} is taken over, and brings it back if it fails`, () => {
      const sim = new Cluster();
      sim.lossRate = 0.1;
      sim.up([service("old", "old:1", options)]);
      sim.onApply = () => assert.notEqual(names(sim), "s_new s_old");
      assert.equal(
        sim.up([{ ...service("new", "broken:1", options), ownImage: true }], { prune: true }).state,
        "failed",
      );
      assert.deepEqual([names(sim), sim.images("old")], ["s_old", "old:1"]);
      assert.equal(sim.up([service("new", "new:1", options)], { prune: true }).state, "completed");
      assert.deepEqual([names(sim), sim.history.flatMap(({ displaced }) => displaced)], ["s_new", []]);
    });

  it("removes one first whose directory is taken over under another path", () => {
    const sim = new Cluster();
    const binding = (source: string) => ({
      container: { mounts: [{ type: "bind", source, target: "/data" }] },
    });
    sim.up([service("old", "old:1", binding("/srv/x/db"))]);
    sim.onApply = () => assert.notEqual(names(sim), "s_new s_old");
    assert.equal(sim.up([service("new", "new:1", binding("/srv/x"))], { prune: true }).state, "completed");
  });

  it("does not bring one back whose volume someone else's image may have converted", () => {
    const sim = new Cluster();
    sim.up([service("old", "old:1", writing("s_data"))]);
    const { warnings } = sim.up([service("new", "broken:1", writing("s_data"))], { prune: true });
    assert.match(warnings.join(), /s_old was not restored: s_new still uses its data in s_data/);
  });

  const reserving = (gib: number) => ({
    task: { reservations: { memoryBytes: gib * 2 ** 30 }, placement: { constraints: ["node.id==a"] } },
  });

  it("removes one first whose reserved memory is needed, and brings it back if it fails", () => {
    const sim = new Cluster();
    sim.up([service("old", "old:1", reserving(6)), service("idle", "idle:1")]);
    const after = (image: string, gib: number) =>
      sim.up([service("new", image, reserving(gib))], { prune: true });
    assert.match(
      after("broken:1", 6).warnings.join(),
      /removing service s_old first, because s_new takes over its reserved resources/,
    );
    assert.deepEqual([names(sim), sim.images("old")], ["s_idle s_old", "old:1"]);
    assert.doesNotMatch(
      after("new:1", 9).warnings.join(),
      /removing service \S+ first/,
      "it fits on no node",
    );
    assert.equal(after("new:1", 6).error, "");
    assert.deepEqual([names(sim), sim.images("new")], ["s_new", "new:1"]);
  });

  for (const [what, options] of Object.entries({ port, volume: writing("s_data"), memory: reserving(6) }))
    it(`waits for a slow task of one whose ${what} is taken over`, () => {
      const sim = new Cluster();
      const onA = { task: reserving(0).task, ...options };
      sim.up([service("old", "old:1", onA)]);
      sim.dead.add("a");
      sim.start([service("new", "new:1", onA)], { prune: true });
      sim.run(15_000);
      assert.equal(sim.history.at(-1)?.state, "running");
      assert.ok(sim.tasks("new").every(({ nodeId }) => nodeId === ""));
      sim.dead.delete("a");
      sim.run(60_000);
      assert.deepEqual([sim.history.at(-1)?.state, sim.images("new")], ["completed", "new:1"]);
    });

  const onNode = (id: string) => ({ task: { placement: { constraints: [`node.id==${id}`] } } });

  it("does not wait for the task of another removed service with the same image", () => {
    const sim = new Cluster();
    const data = { ...writing("s_data"), ...onNode("a") };
    sim.up([service("old", "old:1", data), service("twin", "old:1", onNode("b"))]);
    sim.dead.add("b");
    sim.request("removeService", sim.view.serviceByName("s_twin")?.id);
    sim.start([service("new", "new:1", data)], { prune: true });
    sim.run(10_000);
    assert.equal(sim.images("new"), "new:1");
  });

  it("waits for a task of the removed service that has an earlier image", () => {
    const sim = new Cluster();
    const data = { ...writing("s_data"), ...onNode("a") };
    sim.up([service("old", "old:1", data)]);
    sim.dead.add("a");
    const { id, meta, spec } = sim.view.serviceByName("s_old") ?? assert.fail();
    const task = { ...spec.task, container: { ...spec.task.container, image: "old:2" } };
    sim.request("updateService", { id, version: meta?.version, spec: { ...spec, task }, rollback: false });
    sim.start([service("new", "new:1", data)], { prune: true });
    sim.run(15_000);
    assert.equal(names(sim), "");
    sim.dead.delete("a");
    sim.run(60_000);
    assert.equal(sim.images("new"), "new:1");
  });

  it("does not bring a database back whose successor runs with another image", () => {
    const sim = new Cluster();
    sim.up([service("old", "db:1", writing("s_data"))]);
    const check = service("check", "broken:1", { job: true, after: { new: "healthy" } });
    const { warnings } = sim.up([service("new", "db:2", writing("s_data")), check], { prune: true });
    assert.match(warnings.join(), /s_old was not restored/);
    assert.equal(sim.images("new"), "db:2");
  });
});

describe("a deployment after one whose tasks could not be scheduled", () => {
  const on = (id: string) => ({ task: { placement: { constraints: [`node.id==${id}`] } } });

  it("completes if the file is corrected", () => {
    for (const replicas of [1, 5]) {
      const sim = new Cluster();
      const mode = { $case: "replicated", value: { replicas } } as const;
      assert.match(sim.up([service("web", "web:1", { mode, ...on("typo") })]).error, /no suitable node/);
      assert.equal(sim.up([service("web", "web:1", { mode, ...on("a") })]).error, "");
      assert.equal(sim.running("web").length, replicas);
    }
  });
});

describe("an optional dependency that fails", () => {
  const doingWithout = (key: string, image: string, condition = "healthy") => ({
    ...service(key, image),
    dependsOn: [{ service: "s_extra", condition, optional: true }],
  });

  it("is reported and blocks nothing, whether it is a server or a job", () => {
    for (const job of [false, true]) {
      const sim = new Cluster();
      const web = doingWithout("web", "web:1", job ? "completed" : "healthy");
      const { state, warnings } = sim.up([service("extra", "broken:1", { job }), web]);
      assert.deepEqual([state, sim.images("web")], ["completed", "web:1"]);
      assert.match(warnings.join(), /optional service s_extra has failed;/);
    }
  });

  it("is rolled back alone if it was updated", () => {
    const sim = new Cluster();
    sim.up([service("extra", "extra:1"), doingWithout("web", "web:1")]);
    const { state, warnings } = sim.up([service("extra", "broken:1"), doingWithout("web", "web:2")]);
    assert.deepEqual([state, sim.images("extra"), sim.images("web")], ["completed", "extra:1", "web:2"]);
    assert.match(warnings.join(), /s_extra has failed, and is rolled back/);
  });

  it("fails the deployment if another service requires it", () => {
    const needing = service("api", "api:1", { after: { extra: "healthy" } });
    const { state, error } = new Cluster().up([
      service("extra", "broken:1"),
      doingWithout("web", "web:1"),
      needing,
    ]);
    assert.equal(state, "failed");
    assert.match(error, /service s_extra/);
  });
});

describe("the networks of a deployment", () => {
  it("get the labels of the file, and stay the same networks", () => {
    const sim = new Cluster();
    const deploy = (own: object) => {
      const networks = [{ name: "s_net", labels: { ...labels, ...own } }];
      const { warnings } = sim.request("deploy", Deploy.fromPartial({ stack: "s", content: { networks } }));
      sim.run(1_000);
      assert.deepEqual(warnings, []);
      return sim.view.networkByName("s_net");
    };
    const [before, after] = [deploy({ team: "a", old: "x" }), deploy({ team: "b" })];
    assert.deepEqual([after?.id, { ...after?.spec.labels }], [before?.id, { ...labels, team: "b" }]);
    assert.deepEqual(sim.history.at(-1)?.changes[0]?.details, ["labels"]);
  });

  it("cannot be changed, but a network that the stack does not own only causes a warning", () => {
    const sim = new Cluster();
    const deploy = (name: string, settings: object) =>
      sim.request(
        "deploy",
        Deploy.fromPartial({ stack: "s", content: { networks: [{ name, labels, ...settings }] } }),
      );
    deploy("s_net", {});
    sim.run(1_000);
    assert.throws(() => deploy("s_net", { options: { encrypted: "" } }), /its driver_opts cannot be changed/);
    sim.request("createNetwork", { spec: NetworkSpec.fromPartial({ name: "found" }) });
    assert.match(
      deploy("found", { internal: true }).warnings.join(),
      /does not belong to this stack, so its internal setting will not be changed/,
    );
  });
});
