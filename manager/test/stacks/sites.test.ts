import assert from "node:assert/strict";
import { SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { service } from "./cluster.ts";
import { ProbedCluster, type Response, site } from "./probed-cluster.ts";

/** By path; any other gets 404. */
type Pages = Record<string, Response>;

const to = (location: string): Response => ({ status: 302, location });
const page = (...assets: string[]): Response => ({ status: 200, assets });
const GOOD: Pages = { "/": page("/app-1.js"), "/app-1.js": 200 };

/** The title, the new version, the deployment's expected message, and the old version. */
const RELEASES: [string, Pages, RegExp, Pages?][] = [
  ["has new assets", { "/": page("app-2.js", "//cdn.example/x.js"), "/app-2.js": 200 }, /^completed $/],
  ["returns 500", { "/": 500 }, /^failed .*responds to GET \/ with 500/],
  ["rejects its host name", { "/": 400 }, /^failed .*with 400/],
  ["asks for a login", { "/": 401 }, /^completed/],
  ["limits the rate of requests", { "/": 429 }, /^completed/],
  ["has no page, as before", {}, /^completed $/, {}],
  ["redirects in a loop", { "/": to("/a"), "/a": to("http://shop.internal/") }, /^failed .*in a loop/],
  [
    "has a broken login",
    { "/": to("/login?next=/"), "/login?next=/": 500 },
    /^failed .*to \/login, which returns 500/,
  ],
  ["redirects to a page that is missing", { "/": to("/home") }, /^failed .*to \/home, which returns 404/],
  ["lacks its assets", { "/": page("/app-2.js") }, /^failed .*cannot load \/app-2.js/],
  ["lacks assets that the old version has", { "/": page("/app-1.js") }, /^failed .*cannot load \/app-1.js/],
  [
    "serves its page in place of assets",
    { "/": page("/a.js"), "/a.js": { status: 200, isDocument: true } },
    /^failed .*cannot load/,
  ],
  [
    "lacks an asset that was always missing",
    { "/": page("/x-2.js") },
    /^completed $/,
    { "/": page("/x-1.js") },
  ],
  [
    "lacks a further asset",
    { "/": page("/x.js", "/y.js") },
    /^failed .*cannot load \/y.js( \(|$)/,
    { "/": page("/x.js") },
  ],
  [
    "redirects to its installer",
    { "/": to("/install.php"), "/install.php": 200 },
    /^completed .*now redirects GET \/ to \/install.php/,
  ],
  [
    "redirects to another site",
    { "/": to("https://sso.example/in?key=1") },
    /^completed .*to https:\/\/sso.example\/in$/,
  ],
  ["redirects as before", { "/": to("/a"), "/a": 200 }, /^completed $/, { "/": to("/a"), "/a": 200 }],
  [
    "is ten times slower",
    { "/": { status: 200, ms: 900 } },
    /^completed .*slower: GET \/ takes 900 ms, and took 10 ms/,
  ],
  ["is a little slower", { "/": { status: 200, ms: 150 } }, /^completed $/, { "/": 200 }],
  ["shows an error with status 200", { "/": 200 }, /^completed .*may be an error page/],
  ["fails as before", { "/": 500 }, /^completed/, { "/": 500 }],
];

const nginx = (version: number) => site("web", `nginx:${version}`, { after: { php: "started" } });
const php = (version: number) => [service("php", `app:${version}`), nginx(1)];
const SHAPES = {
  "with a route": (version: number) => [site("web", `app:${version}`)],
  "that stops first": (version: number) => [
    site("web", `app:${version}`, { update: { order: "stop-first" } }),
  ],
  "behind an unchanged nginx": php,
};

function serve(sim: ProbedCluster, versions: Record<string, Pages>): void {
  sim.respond = (image, { path }) => {
    const pages = versions[image.startsWith("nginx") ? sim.serving("php") : image];
    return pages ? (pages[path] ?? 404) : 502;
  };
}
const outcomeOf = ({ last }: ProbedCluster): string => `${last.state} ${last.error}${last.warnings.join()}`;

for (const [shape, stack] of Object.entries(SHAPES))
  describe(`the verdict on a service ${shape}`, () => {
    for (const [title, pages, says, old = GOOD] of RELEASES)
      it(`whose release ${title}`, async () => {
        const sim = new ProbedCluster(stack(1));
        serve(sim, { "app:1": old, "app:2": pages });
        const { state } = await sim.deploy(stack(2), { probation: 2_000 });
        assert.match(outcomeOf(sim), says);
        assert.equal(sim.serving(stack === php ? "php" : "web"), state === "failed" ? "app:1" : "app:2");
      });
  });

describe("the sites of a stack", () => {
  for (const [title, services, partial] of [
    ["nginx changes too", [service("php", "app:2"), nginx(2)], false],
    ["only one service is deployed", [service("php", "app:2")], true],
  ] as const)
    it(`are checked even if ${title}`, async () => {
      const sim = new ProbedCluster(php(1));
      serve(sim, { "app:1": GOOD, "app:2": { "/": 500 } });
      await sim.deploy([...services], { partial });
      assert.match(outcomeOf(sim), /^failed .*s_php\.1 breaks the site: s_web responds to GET \/ with 500/);
      const { isOver, error } = sim.view.of(SITE_WATCHES).get("s")!;
      assert.deepEqual([sim.serving("php"), isOver, error], ["app:1", true, undefined]);
    });

  it("are switched back within seconds, although a worker has restarted", async () => {
    const stack = (version: number) => [
      service("php", `app:${version}`, { update: { order: "start-first" } }),
      { ...service("worker", `app:${version}`), ownImage: true },
      nginx(1),
    ];
    const sim = new ProbedCluster(stack(1));
    serve(sim, { "app:1": GOOD, "app:2": { "/": 500 } });
    const { state, startedAt, endedAt } = await sim.deploy(stack(2));
    assert.equal(state, "failed");
    assert.ok(endedAt - startedAt < 9_000, `${endedAt - startedAt} ms`);
  });

  it("may return 502 while the service behind them starts", async () => {
    const sim = new ProbedCluster(php(1));
    const readyAt = sim.now + 45_000;
    sim.respond = () => (sim.serving("php") === "app:1" || sim.now >= readyAt ? 200 : 502);
    assert.equal((await sim.deploy(php(2))).state, "completed");
    assert.ok(sim.last.endedAt >= readyAt);
    assert.equal(sim.view.of(SITE_WATCHES).size, 0);
  });

  for (const [title, portsAfter, says, outageMs] of [
    [
      "listens on another port",
      () => [9001],
      /^failed .*s_php listens on port 9001, but not on port 9000/,
      5_000,
    ],
    ["never listens", () => [], /^failed .*s_php.* does not listen on port 9000/, 4_000],
    ["listens late", (ms: number) => (ms > 45_000 ? [9000] : []), /^completed/, 0],
  ] as const)
    it(`fail briefly at most if the service behind them ${title}`, async () => {
      const stack = (version: number) => [
        service("php", `app:${version}`, {
          update: { order: "start-first" },
          task: { networks: [{ target: "back" }] },
        }),
        nginx(1),
      ];
      const sim = new ProbedCluster(stack(1));
      const began = sim.now;
      const failures: number[] = [];
      sim.ports = (image) => (image === "app:2" ? [...portsAfter(sim.now - began)] : [9000]);
      sim.respond = () => {
        if (sim.ports(sim.serving("php"))?.includes(9000)) return 200;
        failures.push(sim.now);
        return 502;
      };
      await sim.deploy(stack(2));
      assert.match(outcomeOf(sim), says);
      assert.ok(
        failures.every((at) => at - failures[0]! < outageMs),
        failures.join(),
      );
    });

  it("are not reported as restored if a migration has broken both versions", async () => {
    const stack = (version: number) => [
      service("migrate", `migrate:${version}`, { job: true }),
      site("web", `app:${version}`, { after: { migrate: "completed" } }),
    ];
    const sim = new ProbedCluster(stack(1));
    sim.respond = () =>
      sim.tasks("migrate").some(({ spec }) => spec.container.image === "migrate:2") ? 500 : 200;
    assert.equal((await sim.deploy(stack(2))).state, "failed");
    await sim.probeUntil(() => sim.view.of(SITE_WATCHES).get("s")?.isOver);
    assert.match(sim.view.of(SITE_WATCHES).get("s")?.error?.text ?? "", /500/);
  });

  it("get their assets from the service that has the path", async () => {
    const labels = { "creel.http.paths": "/static", "creel.http.strip-path": "true" };
    const stack = (version: number) => [site("web", `app:${version}`), site("files", "files:1", { labels })];
    const sim = new ProbedCluster(stack(1));
    const versions = {
      "app:1": GOOD,
      "app:2": { "/": page("/static/a.js") },
      "app:3": { "/": page("/static/b.js") },
    };
    serve(sim, { ...versions, "files:1": { "/a.js": 200 } });
    assert.equal((await sim.deploy(stack(2))).error, "");
    assert.match((await sim.deploy(stack(3))).error, /cannot load \/static\/b.js/);
  });

  it("may redirect to themselves in order to set a cookie", async () => {
    const sim = new ProbedCluster(undefined);
    sim.respond = (_, { cookie }) =>
      cookie === "a=1" ? 200 : { status: 302, location: "/", cookies: ["a=1"] };
    assert.equal((await sim.deploy([site("web", "app:1")])).error, "");
  });

  it("must not loop in their first release, nor in the next", async () => {
    const sim = new ProbedCluster(undefined);
    sim.respond = () => to("/");
    for (const image of ["app:1", "app:2"])
      assert.match((await sim.deploy([site("web", image)])).error, /in a loop/);
  });

  it("get a warning for a redirect that leaves their routes", async () => {
    const sim = new ProbedCluster([site("web", "app:1")]);
    sim.respond = (_, { path }) => (path === "/start" ? 200 : to("/start"));
    await sim.deploy([site("web", "app:2", { labels: { "creel.http.paths": "/wiki" } })]);
    assert.match(outcomeOf(sim), /^completed WARNING: .* to \/start, which returns 404/);
  });

  it("get a warning for a check that returns 404 in both versions", async () => {
    const sim = new ProbedCluster([site("web", "app:1")]);
    serve(sim, { "app:1": GOOD, "app:2": GOOD });
    await sim.deploy([site("web", "app:2", { labels: { "creel.check": "/helth" } })]);
    assert.match(outcomeOf(sim), /^completed WARNING: service s_web responds to GET \/helth with 404/);
  });
});
