import assert from "node:assert/strict";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import { write } from "@creel/shared/kind";
import { ROLLOUTS, SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { service } from "./cluster.ts";
import { ProbedCluster, site } from "./probed-cluster.ts";

const THREE = { mode: { $case: "replicated", value: { replicas: 3 } } } as const;
const VOLUME = { container: { mounts: [{ type: "volume", source: "s_data", target: "/data" }] } };
const shop = (version: number) => [site("web", `web:${version}`, THREE), service("jobs", `jobs:${version}`)];
const newest = (sim: ProbedCluster, key: string) => sim.running(key).at(-1)!;

/** Records the serving tasks after every store change. */
function switchesOf(sim: ProbedCluster, key = "web"): string[] {
  const seen = [sim.serving(key)];
  sim.onApply = () => void (sim.serving(key) !== seen.at(-1) && seen.push(sim.serving(key)));
  return seen;
}

describe("visitors", () => {
  it("switch once in a deployment, and once in a rollback", async () => {
    const sim = new ProbedCluster(shop(1));
    const seen = switchesOf(sim);
    await sim.beginProbation(shop(2));
    assert.equal(sim.running("web").length, 6);
    await sim.finish();
    await sim.deploy(undefined);
    assert.deepEqual(seen, ["web:1", "web:2", "web:1"]);
  });

  for (const key of ["web", "jobs"])
    it(`are back on the same old tasks at once when ${key} crashes`, async () => {
      const sim = new ProbedCluster(shop(1));
      const [seen, old] = [switchesOf(sim), sim.running("web").map(({ id }) => id)];
      await sim.beginProbation(shop(2));
      sim.fail(newest(sim, key).id);
      sim.settle();
      assert.deepEqual(seen, ["web:1", "web:2", "web:1"]);
      await sim.finish();
      assert.deepEqual(
        sim.running("web").map(({ id }) => id),
        old,
      );
    });

  it("switch once at a service's address, whose old tasks stop early enough for connection pools to show a bad release", async () => {
    const stack = (version: number) => [
      service("api", `api:${version}`, { ...THREE, update: { parallelism: 1, order: "start-first" } }),
      site("web", "nginx:1", { after: { api: "started" } }),
    ];
    const sim = new ProbedCluster(stack(1));
    const seen = switchesOf(sim, "api");
    sim.respond = () => (sim.images("api").startsWith("api:3") ? 500 : 200);
    assert.equal((await sim.deploy(stack(2))).state, "completed");
    assert.deepEqual(seen, ["api:1", "api:2"]);
    assert.equal((await sim.deploy(stack(3))).state, "failed");
  });
});

describe("a deployment whose rollout is stored without a phase", () => {
  for (const ms of [500, 3_000, 15_000])
    it(`completes, and keeps its old tasks for the probation, after ${ms} ms`, async () => {
      const sim = new ProbedCluster(shop(1));
      sim.start(shop(2));
      await sim.probeUntil(() => sim.view.of(ROLLOUTS).size > 0);
      await sim.probeFor(ms);
      const dropped = { phase: "", phaseSince: 0, plan: UpdatePlan.fromPartial({}) } as const;
      sim.apply(
        write(
          sim.view
            .of(ROLLOUTS)
            .list()
            .map((each) => ROLLOUTS.put({ ...each, ...dropped })),
        ),
      );
      await sim.probeFor(4_000);
      assert.match(sim.images("web"), /^web:1 web:1 web:1/);
      assert.deepEqual([(await sim.finish()).state, sim.images("web")], ["completed", "web:2 web:2 web:2"]);
    });
});

describe("the label creel.keep-old", () => {
  const stack = (version: number, time = "2m") => [
    site("web", `web:${version}`, { labels: { "creel.keep-old": time } }),
  ];
  async function keeping(): Promise<ProbedCluster> {
    const sim = new ProbedCluster(stack(1));
    assert.deepEqual(
      [(await sim.deploy(stack(2))).state, sim.images("web"), sim.serving()],
      ["completed", "web:1 web:2", "web:2"],
    );
    return sim;
  }

  it("keeps one old task without traffic for its time", async () => {
    const sim = await keeping();
    const seen = switchesOf(sim);
    assert.equal((await sim.deploy(stack(2))).state, "completed");
    sim.run(90_000);
    assert.equal(sim.images("web"), "web:1 web:2");
    sim.run(30_000);
    assert.deepEqual([sim.images("web"), seen, sim.view.of(ROLLOUTS).size], ["web:2", ["web:2"], 0]);
  });

  it("keeps only the version before, and none that is rolled back", async () => {
    const sim = await keeping();
    const seen = switchesOf(sim);
    await sim.deploy(stack(3));
    assert.equal(sim.images("web"), "web:2 web:3");
    await sim.deploy(undefined);
    assert.deepEqual([sim.images("web"), seen], ["web:2", ["web:2", "web:3", "web:2"]]);
  });

  it("does not keep a lost task from being replaced", async () => {
    const sim = await keeping();
    sim.kill(newest(sim, "web").nodeId);
    sim.run(20_000);
    assert.equal(sim.images("web"), "web:2");
  });

  it("is ignored with a warning if it is no duration", async () => {
    const { warnings } = await new ProbedCluster(stack(1)).deploy(stack(2, "long"));
    assert.match(warnings.join(), /creel.keep-old must be a duration/);
  });
});

describe("a failure unrelated to the release", () => {
  it("is reported without a rollback if a worker crashed the same way before", async () => {
    const sim = new ProbedCluster(shop(1));
    for (const image of ["jobs:1", "jobs:2"]) sim.broken.set(image, TaskState.TASK_STATE_STARTING);
    sim.fail(newest(sim, "jobs").id);
    sim.run(30_000);
    const { error, undone, steps } = await sim.deploy(shop(2));
    assert.match(error, /s_jobs\.1 failed/);
    assert.match(steps.map(({ note }) => note).join(), /already failing this way/);
    assert.deepEqual([undone, sim.images("web")], [false, "web:2 web:2 web:2"]);
  });

  for (const [condition, version] of [
    ["started", "web:2"],
    ["healthy", "web:1"],
  ] as const)
    it(`leaves ${version} running if it waits until the crashing service is ${condition}`, async () => {
      const stack = (web: string) => [
        service("db", "db:1"),
        service("web", web, { after: { db: condition } }),
      ];
      const sim = new ProbedCluster(stack("web:1"));
      sim.broken.set("db:1", TaskState.TASK_STATE_STARTING);
      sim.fail(newest(sim, "db").id);
      sim.run(30_000);
      const { error } = await sim.deploy(stack("web:2"));
      assert.match(error, /s_db cannot converge/);
      assert.equal(sim.images("web"), version);
    });

  it("is not assumed after one earlier crash of a worker that otherwise runs", async () => {
    const sim = new ProbedCluster(shop(1));
    sim.broken.set("jobs:2", TaskState.TASK_STATE_STARTING);
    sim.fail(newest(sim, "jobs").id);
    sim.run(10_000);
    await sim.deploy(shop(2));
    assert.deepEqual([sim.serving(), sim.serving("jobs")], ["web:1", "jobs:1"]);
  });

  it("leaves the fix of a site in place when its worker fails", async () => {
    const sim = new ProbedCluster(shop(1));
    sim.respond = (image) => (image === "web:1" ? 500 : 200);
    await sim.beginProbation(shop(2));
    sim.fail(newest(sim, "jobs").id);
    assert.deepEqual(
      [(await sim.finish()).state, sim.serving(), sim.serving("jobs")],
      ["failed", "web:2", "jobs:1"],
    );
  });

  for (const [isFixed, php] of [
    [true, "php:2"],
    [false, "php:1"],
  ] as const)
    it(`leaves ${php} if a worker crashes before the site is found ${isFixed ? "fixed" : "still broken"}`, async () => {
      const stack = (version: number) => [
        service("jobs", `jobs:${version}`),
        service("php", `php:${version}`, THREE),
        site("web", "nginx:1", { after: { php: "started" } }),
      ];
      const sim = new ProbedCluster(stack(1));
      sim.respond = () => (isFixed && sim.serving("php") === "php:2" ? 200 : 500);
      sim.broken.set("jobs:2", TaskState.TASK_STATE_STARTING);
      const { state } = await sim.deploy(stack(2));
      assert.deepEqual([state, sim.serving("php"), sim.serving("jobs")], ["failed", php, "jobs:1"]);
      assert.equal(sim.view.of(SITE_WATCHES).get("s")?.error === undefined, isFixed);
    });

  it("is not assumed for the errors of a release that was deployed with --now", async () => {
    const sim = new ProbedCluster(shop(1));
    sim.respond = (image) => (image === "web:1" ? 200 : 500);
    await sim.deploy(shop(2), { immediate: true });
    assert.match((await sim.deploy(shop(3))).error, /responds to GET \/ with 500/);
  });

  it("is not assumed if the deployment itself has broken the old version, as by a new password", async () => {
    const stack = (version: number) => [
      service("cache", `cache:${version}`),
      site("web", `web:${version}`, { after: { cache: "healthy" } }),
      service("jobs", `jobs:${version}`),
    ];
    const sim = new ProbedCluster(stack(1));
    sim.respond = (image) => (image.at(-1) === sim.serving("cache").at(-1) ? 200 : 500);
    await sim.beginProbation(stack(2));
    sim.fail(newest(sim, "jobs").id);
    await sim.finish();
    assert.deepEqual(
      ["cache", "web", "jobs"].map((key) => sim.images(key)),
      ["cache:1", "web:1", "jobs:1"],
    );
  });

  for (const [crashesAfter, state] of [
    [0, "completed"],
    [70_000, "failed"],
  ] as const)
    it(`a reboot of the volume's node: the deployment has ${state} if a task crashes ${crashesAfter} ms later`, async () => {
      const stack = (version: number) => [
        site("web", `web:${version}`, {
          ...VOLUME,
          update: { monitor: 90_000 },
          task: { placement: { constraints: ["node.id==a"] } },
        }),
      ];
      const sim = new ProbedCluster(stack(1));
      await sim.beginProbation(stack(2));
      sim.kill("a");
      await sim.probeFor(90_000);
      assert.match(sim.last.steps[0]!.note, /waiting for its node/);
      sim.revive("a");
      await sim.probeUntil(() => sim.serving() === "web:2");
      await sim.probeFor(crashesAfter);
      sim.fail(newest(sim, "web").id);
      assert.equal((await sim.finish()).state, state, sim.last.error);
    });
});
