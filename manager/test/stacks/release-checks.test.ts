import assert from "node:assert/strict";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { service } from "./cluster.ts";
import { ProbedCluster, site } from "./probed-cluster.ts";

type Options = Parameters<typeof service>[2];

const START_FIRST = { update: { order: "start-first" } };
const STOP_FIRST = { update: { order: "stop-first", parallelism: 1 } };
const publishing = (targetPort: number) => ({ endpoint: { ports: [{ publishedPort: 8081, targetPort }] } });
const outputOf = ({ last }: ProbedCluster): string =>
  [last.state, last.error, ...last.warnings, ...last.steps.map(({ note }) => note)].join(" ");

describe("an API behind an unchanged nginx", () => {
  const stack = (version: number, options: Options) => [
    service("api", `api:${version}`, options),
    site("web", "nginx:1", { after: { api: "started" } }),
  ];

  it("is rolled back if only keep-alive connections hide its errors, although it publishes a port", async () => {
    const sim = new ProbedCluster(stack(1, publishing(8000)));
    sim.respond = (image) => (image === "nginx:1" && sim.images("api") === "api:2" ? 500 : 200);
    await sim.deploy(stack(2, publishing(8000)));
    assert.match(outputOf(sim), /^failed .*breaks the site/);
    assert.equal(sim.images("api"), "api:1");
  });

  it("has the whole probation that is announced", async () => {
    const sim = new ProbedCluster(stack(1, START_FIRST));
    await sim.beginProbation(stack(2, START_FIRST));
    const [began, until] = [sim.now, sim.last.probationUntil];
    assert.equal(Math.round((until - began) / 1000), 20);
    const late = (await sim.finish()).endedAt - until;
    assert.ok(late >= 0 && late < 3_000, `${late} ms`);
  });

  /** Each function gets the number of POSTs since the new version got traffic, or 0 before. */
  const POSTS: [string, (count: number) => boolean | undefined, string][] = [
    ["all fail", (count) => count === 0, "failed"],
    ["fail every third time", (count) => count % 3 !== 1, "failed"],
    [
      "are the first ever, fail, and stop",
      (count) => (count > 0 && count <= 30 ? false : undefined),
      "failed",
    ],
    ["begin to fail just before the end", (count) => count < 70, "failed"],
    ["fail for five seconds", (count) => count === 0 || count > 20, "completed"],
    ["fail once", (count) => count !== 70, "completed"],
    ["failed before too", () => false, "completed"],
  ];
  for (const [title, succeeds, state] of POSTS)
    it(`has ${state} if visitors' POSTs ${title}`, async () => {
      const sim = new ProbedCluster(stack(1, START_FIRST));
      sim.ports = () => [8000];
      let count = 0;
      sim.post = () => succeeds(sim.serving("api") === "api:2" ? ++count : 0);
      await sim.probeFor(10_000);
      assert.equal((await sim.deploy(stack(2, START_FIRST))).state, state, outputOf(sim));
      if (state === "failed") assert.match(sim.last.error, /s_api.*s_web returns errors to visitors/);
    });

  it("is rolled back again if the same bad release is repeated", async () => {
    const sim = new ProbedCluster(stack(1, START_FIRST));
    sim.post = () => (hasEnded(sim.last) ? undefined : sim.serving("api") === "api:1");
    for (const version of [2, 2])
      assert.equal((await sim.deploy(stack(version, START_FIRST))).state, "failed");
  });

  it("is deployed with a warning if a site with few visitors was already failing", async () => {
    const sim = new ProbedCluster(stack(1, START_FIRST));
    sim.respond = () => 500;
    sim.post = () => (sim.serving("api") === "api:2" ? false : undefined);
    await sim.deploy(stack(2, START_FIRST));
    assert.match(outputOf(sim), /^completed .*WARNING: .*with 500/);
  });

  it("may fail visitors' requests until it listens, if it stops first", async () => {
    const sim = new ProbedCluster(stack(1, STOP_FIRST));
    const listensAt = sim.now + 40_000;
    sim.ports = (image) => (image === "api:2" ? (sim.now < listensAt ? [] : [8000]) : undefined);
    sim.post = () => sim.serving("api") === "api:1" || sim.now > listensAt;
    assert.equal((await sim.deploy(stack(2, STOP_FIRST))).error, "");
  });

  for (const options of [START_FIRST, STOP_FIRST])
    for (const [title, later, says] of [
      ["is deployed if its errors end", true, /^completed/],
      [
        "is deployed with a warning if its visitors leave",
        undefined,
        /^completed .*WARNING: .*returns errors/,
      ],
      ["is rolled back if its errors go on", false, /^failed .*returns errors/],
    ] as const)
      it(`${title}, on a node that reports no listeners (${options.update.order})`, async () => {
        const sim = new ProbedCluster(stack(1, options));
        const listensAt = sim.now + 30_000;
        sim.post = () => sim.serving("api") === "api:1" || (sim.now > listensAt && later);
        await sim.deploy(stack(2, options));
        assert.match(outputOf(sim), says);
      });

  for (const [workedBefore, state] of [
    [true, "failed"],
    [false, "completed"],
  ] as const)
    it(`has ${state} if it stops first, and POSTs fail that ${workedBefore ? "worked" : "failed"} before`, async () => {
      const sim = new ProbedCluster(stack(1, STOP_FIRST));
      sim.ports = () => [8000];
      sim.post = () => workedBefore && sim.serving("api") === "api:1";
      await sim.probeFor(3_000);
      assert.equal((await sim.deploy(stack(2, STOP_FIRST))).state, state);
    });

  it("may start slowly beside a worker whose random port changes", async () => {
    const withJobs = (version: number) => [
      ...stack(version, STOP_FIRST),
      service("jobs", `jobs:${version}`, START_FIRST),
      service("cron", "cron:1", { after: { jobs: "started" } }),
    ];
    const sim = new ProbedCluster(withJobs(1));
    const listensAt = sim.now + 40_000;
    sim.ports = (image) => ({ "jobs:1": [40_001], "jobs:2": [40_002] })[image];
    sim.respond = () => (sim.serving("api") === "api:1" || sim.now > listensAt ? 200 : 502);
    assert.equal((await sim.deploy(withJobs(2))).error, "");
  });
});

describe("a path that responds with 500", () => {
  const HEALTHY = { container: { healthcheck: { test: ["CMD", "true"] } } };
  const CASES: [string, (image: string) => ReturnType<typeof service>, string][] = [
    ["is guessed, with a health check", (image) => site("web", image, HEALTHY), "completed"],
    [
      "is guessed for a port, with a health check",
      (image) => service("web", image, { ...HEALTHY, ...publishing(80) }),
      "completed",
    ],
    [
      "is guessed for a port, without a health check",
      (image) => service("web", image, publishing(80)),
      "failed",
    ],
    ["is chosen", (image) => site("web", image, { ...HEALTHY, labels: { "creel.check": "/" } }), "failed"],
  ];
  for (const [title, web, state] of CASES)
    it(`leaves the first two deployments ${state} if it ${title}`, async () => {
      const sim = new ProbedCluster(undefined);
      sim.respond = () => 500;
      for (const image of ["web:1", "web:2"]) {
        await sim.deploy([web(image)], { probation: 2_000 });
        assert.match(outputOf(sim), RegExp(`^${state} .*with 500.*creel\\.check`));
      }
    });

  it("fails a release despite its health check if it worked before", async () => {
    const sim = new ProbedCluster([site("web", "web:1", { ...HEALTHY, ...STOP_FIRST })]);
    sim.respond = (image) => (image === "web:1" ? 200 : 500);
    assert.equal((await sim.deploy([site("web", "web:2", { ...HEALTHY, ...STOP_FIRST })])).state, "failed");
  });
});

describe("probe requests", () => {
  const stack = (version: number, options?: Options) => [
    site("web", `web:${version}`, options),
    service("jobs", `jobs:${version}`),
  ];

  for (const status of [200, 500])
    it(`reach a task with traffic at most once a second if the new version responds with ${status}`, async () => {
      const sim = new ProbedCluster(stack(1));
      const last = new Map<string, number>();
      const pauses: number[] = [];
      sim.respond = (image) => {
        if (sim.serving() === image) pauses.push(sim.now - (last.get(image) ?? 0));
        last.set(image, sim.now);
        return image === "web:2" ? status : 200;
      };
      await sim.deploy(stack(2));
      assert.equal(Math.min(...pauses), 1_000);
    });

  for (const options of [START_FIRST, STOP_FIRST])
    it(`do not fail a release by its rate limit (${options.update.order})`, async () => {
      const sim = new ProbedCluster(stack(1, options));
      const allowedAt = new Map<string, number>();
      sim.respond = (image) => {
        if (sim.now < (allowedAt.get(image) ?? 0)) return 503;
        allowedAt.set(image, sim.now + 6_000);
        return 200;
      };
      assert.equal((await sim.deploy(stack(2, options))).error, "");
    });

  for (const [title, statusOf, state] of [
    ["fails every third request", (count: number) => (count % 3 === 0 ? 500 : 200), "failed"],
    ["responds with 503 while it starts", (count: number) => (count < 30 ? 503 : 200), "completed"],
  ] as const)
    it(`keep visitors from a version that ${title}`, async () => {
      const sim = new ProbedCluster(stack(1));
      let count = 0;
      const served = new Set<number>();
      sim.respond = (image) => {
        const status = image === "web:2" ? statusOf(++count) : 200;
        if (sim.serving() === image) served.add(status);
        return status;
      };
      assert.deepEqual([(await sim.deploy(stack(2))).state, ...served], [state, 200]);
    });

  it("reach a port that does not speak HTTP once in each deployment", async () => {
    const sim = new ProbedCluster(undefined);
    let requests = 0;
    sim.respond = () => {
      requests++;
      return 0;
    };
    for (const version of [1, 2]) {
      const { state } = await sim.deploy([service("db", `db:${version}`, publishing(5432))]);
      assert.deepEqual([state, requests], ["completed", version]);
    }
  });
});

describe("a deployment between nodes with and without reported listeners", () => {
  const SHAPES = {
    "a route": (image: string) => site("web", image, { labels: { "creel.http.port": "80" } }),
    "a published port": (image: string) => service("web", image, publishing(80)),
  };
  for (const [shape, web] of Object.entries(SHAPES))
    it(`is not delayed for ${shape}`, async () => {
      const sim = new ProbedCluster([web("web:1")]);
      sim.ports = (image) => (image === "web:2" ? [80] : undefined);
      for (const image of ["web:2", "web:3"]) {
        const { error, startedAt, endedAt } = await sim.deploy([web(image)], { probation: 2_000 });
        assert.deepEqual([error, sim.serving()], ["", image]);
        assert.ok(endedAt - startedAt < 10_000, `${endedAt - startedAt} ms`);
      }
    });
});

describe("a published port that no new task serves", () => {
  const THREE = { mode: { $case: "replicated", value: { replicas: 3 } } } as const;
  const stack = (image: string, port: number, options?: Options) => [
    service("web", image, { ...THREE, ...publishing(port), ...options }),
  ];
  function cluster(first: ReturnType<typeof stack> | undefined): ProbedCluster {
    const sim = new ProbedCluster(first);
    sim.ports = (image) => (image === "moved:1" ? [3000] : [8000]);
    sim.respond = () => 0;
    return sim;
  }

  for (const [title, image, port, options] of [
    ["only its target changes", "web:1", 3000, {}],
    ["its target and the image change", "web:2", 3000, {}],
    ["the program moves", "moved:1", 8000, {}],
    ["the program moves, and stops first", "moved:1", 8000, STOP_FIRST],
  ] as const)
    it(`is rolled back before the last old task stops if ${title}`, async () => {
      const sim = cluster(stack("web:1", 8000, options));
      await sim.probeFor(1_000);
      const old = sim.running("web").map(({ id }) => id);
      await sim.deploy(stack(image, port, options), { probation: 0 });
      assert.match(outputOf(sim), RegExp(`^failed .*but not on port ${port}`));
      assert.equal(sim.view.serviceByName("s_web")?.spec.endpoint?.ports[0]?.targetPort, 8000);
      assert.ok(sim.running("web").filter(({ id }) => old.includes(id)).length >= 2);
    });

  it("is deployed with --now", async () => {
    const sim = cluster(stack("web:1", 8000));
    const { state } = await sim.deploy(stack("moved:1", 8000), { immediate: true });
    assert.deepEqual([state, sim.serving()], ["completed", "moved:1"]);
  });

  it("gets a warning in a first deployment, and can be corrected", async () => {
    const sim = cluster(undefined);
    await sim.deploy(stack("web:1", 3000), { probation: 0 });
    assert.match(outputOf(sim), /^completed .*listens on port 8000, but not on port 3000/);
    await sim.deploy(stack("web:1", 8000), { probation: 0 });
    assert.equal(outputOf(sim).trim(), "completed");
  });
});
