import assert from "node:assert/strict";
import { placeholderFor } from "@creel/shared/env-placeholders";
import { contentOf, hasEnded } from "@creel/shared/kinds/deployment";
import { policyOf } from "@creel/shared/policy";
import { ListeningCluster } from "../support/listening-cluster.ts";
import { aNetwork, aPort, putNetwork } from "../support/specs.ts";
import { Cluster, service } from "./cluster.ts";

const STACK = { "com.docker.stack.namespace": "s" };
const ALLOW = { allow: "10.0.0.0/8" };
const AUTH = { "forward-auth": "http://auth:9091/" };

function site(image: string, route: Record<string, string> = {}, more = {}) {
  const options = Object.entries({ hosts: "a.test", port: "80", ...route });
  const labels = Object.fromEntries(options.map(([key, value]) => [`creel.http.${key}`, value]));
  return service("web", image, { labels: { ...STACK, ...labels, "creel.check": "none" }, ...more });
}

const specOf = (sim: Cluster, key: string) => sim.view.serviceByName(`s_${key}`)!.spec;
const envOf = (sim: Cluster) => specOf(sim, "web").task.container.env.join(" ");

/** Each route, with a `!` for each of its protections. */
function routes(sim: Cluster): string {
  return policyOf(specOf(sim, "web"))
    .routes.map(
      ({ id, allow, rules }) => `${id}${allow.length > 0 ? "!" : ""}${rules?.forwardAuth ? "!" : ""}`,
    )
    .sort()
    .join(" ");
}

function deployed(...releases: Parameters<Cluster["up"]>[0][]): Cluster {
  const sim = new Cluster();
  for (const services of releases) assert.equal(sim.up(services).error, "");
  return sim;
}

describe("a deployment's record", () => {
  for (const [outcome, image, recorded] of [
    ["is cancelled", "worker:2", "worker:1"],
    ["fails", "broken:1", "worker:1"],
    ["completes", "worker:2", "worker:2"],
  ] as const)
    it(`has what runs after the deployment ahead ${outcome}`, () => {
      const sim = deployed([service("web", "web:1"), service("worker", "worker:1")]);
      sim.start([service("worker", image)], { partial: true });
      sim.start([service("web", "web:2")], { partial: true });
      if (outcome === "is cancelled") {
        sim.run(1000);
        sim.request("cancelDeployments", { stack: "s", number: 2, author: "" });
      }
      sim.runUntil(() => sim.history.every(hasEnded));
      sim.up([service("web", "web:3")], { partial: true });
      assert.equal(sim.up(undefined).state, "completed");
      assert.deepEqual([sim.images("web"), sim.images("worker")], ["web:2", recorded]);
    });

  it("has a service that has kept its new version in a failed deployment", () => {
    const sim = deployed([service("web", "web:1"), service("api", "api:1")]);
    sim.up([service("web", "web:2"), service("api", "api:1"), service("new", "broken:1")]);
    const { content } = sim.up([service("api", "api:2")], { partial: true });
    const images = contentOf(sim.view, content).services.map(({ spec }) => spec.task.container.image);
    assert.deepEqual(images, ["api:2", "web:2"]);
  });
});

describe("an automatic rollback", () => {
  it("restores a schedule without running it", () => {
    const report = (image: string) =>
      service("report", image, { job: true, labels: { ...STACK, "creel.schedule": "0 3 1 1 *" } });
    const sim = deployed([service("web", "web:1"), report("report:1")]);
    assert.ok(sim.up([service("web", "broken:1"), report("report:2")]).undone);
    assert.deepEqual([specOf(sim, "report").task.container.image, sim.tasks("report")], ["report:1", []]);
  });

  const SCHEDULE = { "creel.schedule": "* * * * *", "creel.schedule.overlap": "replace" };
  const scheduled = { labels: { ...STACK, ...SCHEDULE } };
  for (const [title, earlier, options] of [
    ["a new job", [], scheduled],
    ["a new job's containers", [], { container: { labels: SCHEDULE } }],
    ["a job that had none", [service("report", "migrate:1", { job: true })], scheduled],
  ] as const)
    it(`removes the schedule of ${title}, until a deployment asks for it`, () => {
      const report = service("report", "migrate:2", { job: true, ...options });
      const sim = deployed([service("web", "web:1"), ...earlier]);
      const runsWithinMinutes = (): boolean => {
        const known = sim.tasks("report").map(({ id }) => id);
        sim.run(150_000);
        return sim.tasks("report").some(({ id }) => !known.includes(id));
      };
      const { undone, warnings } = sim.up([service("web", "broken:1"), report]);
      assert.deepEqual([undone, runsWithinMinutes()], [true, false]);
      assert.match(warnings.join(), /the new schedule of job s_report was removed/);
      sim.up([service("web", "web:2")], { partial: true });
      assert.equal(runsWithinMinutes(), false);
      sim.up([service("web", "web:2"), report]);
      assert.equal(runsWithinMinutes(), true);
    });

  it("keeps a new protection, and says how to remove it", () => {
    const sim = deployed([site("web:1"), service("worker", "worker:1")]);
    const { error } = sim.up([site("web:2", ALLOW), service("worker", "broken:1")]);
    assert.deepEqual([sim.images("web"), routes(sim)], ["web:1", "a.test/!"]);
    assert.match(error, /To open it again: creel stack rollback s 1 --accept-loss open:a.test:allow$/);
    sim.up(undefined, { rollbackTo: 1, acceptLosses: ["open:a.test:allow"] });
    assert.equal(routes(sim), "a.test/");
  });

  it("removes a new protection whose loss is accepted", () => {
    const sim = deployed([site("web:1")]);
    sim.up([site("broken:1", ALLOW)], { acceptLosses: ["open:a.test:allow"] });
    assert.equal(routes(sim), "a.test/");
  });

  it("never opens the site with failure_action: rollback", () => {
    const update = { failureAction: "rollback", parallelism: 1 };
    const sim = deployed([site("web:1", {}, { update })]);
    sim.start([site("broken:1", ALLOW, { update })], { immediate: true });
    sim.runUntil(() => routes(sim) === "a.test/!");
    sim.runUntil(() => {
      assert.equal(routes(sim), "a.test/!");
      return hasEnded(sim.last) && specOf(sim, "web").task.container.image === "web:1";
    });
  });

  it("leaves the site closed if its new authentication service has failed", () => {
    const sim = deployed([site("web:1")]);
    const { error } = sim.up([site("web:1", AUTH), service("auth", "broken:1")]);
    assert.equal(routes(sim), "a.test/!");
    assert.match(error, /creel stack rollback s 1 --accept-loss open:a.test:auth$/);
  });
});

describe("a manual rollback", () => {
  const ADMIN = { "admin.hosts": "a.test", "admin.paths": "/admin", "admin.allow": "10.0.0.0/8" };
  for (const [title, before, after, expected] of [
    ["a whole site", {}, ALLOW, "a.test/!"],
    ["a path", {}, ADMIN, "a.test/ a.test/admin!"],
    [
      "one of two hosts",
      { hosts: "a.test,b.test" },
      { ...ALLOW, "b.hosts": "b.test", "b.port": "81", port: "82" },
      "a.test/! b.test/",
    ],
    ["pages that a second host would serve", { hosts: "a.test,b.test" }, ALLOW, "a.test/! b.test/!"],
    ["nothing else", {}, { log: "false" }, "a.test/"],
  ] as const)
    it(`keeps the protection of ${title}`, () => {
      const sim = deployed([site("web:1", before)], [site("web:2", after)]);
      assert.equal(sim.up(undefined).state, "completed");
      assert.deepEqual([sim.images("web"), routes(sim)], ["web:1", expected]);
    });

  it("keeps the services that a protection needs, unless its loss is accepted", () => {
    const added = [service("auth", "auth:1", { after: { store: "started" } }), service("store", "store:1")];
    const sim = deployed([site("web:1")], [site("web:2", AUTH), ...added, service("other", "other:1")]);
    const names = () =>
      sim.view
        .servicesOfStack("s")
        .map(({ spec }) => spec.name)
        .sort()
        .join(" ");
    sim.up(undefined);
    assert.deepEqual(
      [sim.images("web"), routes(sim), names()],
      ["web:1", "a.test/!", "s_auth s_store s_web"],
    );
    assert.match(sim.warnings.join(), /creel stack rollback s 1 --accept-loss open:a.test:auth/);
    sim.up(undefined, { rollbackTo: 1, acceptLosses: ["open:a.test:auth"] });
    assert.deepEqual([routes(sim), names()], ["a.test/", "s_web"]);
  });

  it("does not publish a database's port again", () => {
    const endpoint = {
      ports: [{ targetPort: 5432, publishedPort: 5432, protocol: "tcp", publishMode: "host" } as const],
    };
    const sim = deployed([service("db", "db:1", { endpoint })], [service("db", "db:2")]);
    sim.up(undefined);
    assert.deepEqual([sim.images("db"), specOf(sim, "db").endpoint?.ports], ["db:1", []]);
  });

  it("skips a service whose data mount has changed, unless that loss is accepted", () => {
    const release = (n: number) => [
      service("web", `web:${n}`),
      service("db", `db:${n}`, {
        container: { mounts: [{ type: "volume", source: `s_v${n}`, target: "/data" }] },
      }),
    ];
    const sim = deployed(release(1));
    sim.up(release(2), { acceptLosses: ["data:v1:v2"] });
    sim.up(undefined);
    assert.deepEqual([sim.images("web"), sim.images("db")], ["web:1", "db:2"]);
    assert.match(sim.warnings.join(), /s_db is not rolled back.* --accept-loss data:v2:v1/);
    sim.up(undefined, { rollbackTo: 1, acceptLosses: ["data:v2:v1"] });
    assert.equal(sim.images("db"), "db:1");
  });

  it("skips a database that would get a second writer again", () => {
    const container = { mounts: [{ type: "volume", source: "s_v", target: "/var/lib/mysql" }] };
    const sim = deployed([service("web", "web:1"), service("db", "db:1", { container })]);
    const twice = [service("db", "db:1", { container }), service("copy", "db:1", { container })];
    assert.throws(() => sim.up(twice), /s_copy and s_db would write .* --accept-loss shared:v/s);
    sim.up([service("web", "web:2"), ...twice], { acceptLosses: ["shared:v"] });
    sim.up([service("web", "web:3"), service("db", "db:1", { container })], { prune: true });
    sim.up(undefined);
    assert.deepEqual(
      [sim.images("web"), specOf(sim, "db").name, sim.view.serviceByName("s_copy")],
      ["web:2", "s_db", undefined],
    );
    assert.match(sim.warnings.join(), /is not rolled back.* --accept-loss shared:v/);
  });
});

describe("the updater's own rollback", () => {
  it("from a port that nothing serves never opens the site", () => {
    // Port 91 is probed already, so no rollout watches this change.
    const publishing = (port: number) => ({ endpoint: { ports: [aPort(port, 8080), aPort(91, 8081)] } });
    const sim = new ListeningCluster();
    sim.listens.set("web:1", { open: [80, 90] });
    sim.apply(putNetwork(aNetwork("w0", "ingress", true)));
    sim.up([site("web:1", {}, publishing(90))]);
    const seen: string[] = [];
    sim.onApply = () => {
      if (routes(sim) !== seen.at(-1)) seen.push(routes(sim));
    };
    assert.equal(sim.up([site("web:1", ALLOW, publishing(91))]).state, "failed");
    const port = specOf(sim, "web").endpoint?.ports[0]?.targetPort;
    assert.deepEqual([port, seen], [90, ["a.test/", "a.test/!"]]);
  });

  it("leaves the previous spec of other updates to service rollback", () => {
    const sim = deployed([site("web:1")], [site("web:2", ALLOW)]);
    assert.deepEqual(policyOf(sim.view.serviceByName("s_web")?.previousSpec).routes[0]?.allow, []);
  });
});

describe("a rollback of a changed protection", () => {
  const OTHER_AUTH = { "forward-auth": "http://auth2:9091/" };
  const USERS = { "basic-auth": "users" };
  const KEY = { "basic-auth": "key" };
  const others = [service("auth", "auth:1"), service("auth2", "auth:1")];
  const guards = (sim: Cluster) =>
    Object.fromEntries(
      Object.entries(specOf(sim, "web").labels)
        .filter(([key]) => /^creel\.http\..*(allow|auth)/.test(key))
        .map(([key, value]) => [key.slice("creel.http.".length), value]),
    );
  function withUsers(route: Record<string, string>): Cluster {
    const sim = new Cluster();
    sim.request("createSecret", { spec: { name: "users", labels: {} }, data: Buffer.from("u:old") });
    assert.equal(sim.up([site("web:1", route), ...others]).error, "");
    return sim;
  }

  for (const [title, before, after, loss] of [
    ["another allow list", ALLOW, { allow: "203.0.113.7" }, "allow"],
    ["a wider allow list", ALLOW, { allow: "10.0.0.0/9" }, "allow"],
    ["another address family", { allow: "::a00:0/104" }, ALLOW, "allow"],
    ["another secret", USERS, KEY, "auth"],
    ["another method", USERS, AUTH, "auth"],
    ["one of two methods", AUTH, { ...AUTH, ...USERS }, "auth"],
    ["another authentication service", { ...AUTH, "forward-auth-headers": "X-User" }, OTHER_AUTH, "auth"],
    ["another policy of that service", AUTH, { "forward-auth": "http://auth:9091/?group=admin" }, "auth"],
    ["another port of that service", AUTH, { "forward-auth": "http://auth:9092/" }, undefined],
    ["a narrower allow list", { allow: "10.1.0.0/16,10.2.0.1" }, ALLOW, undefined],
    ["the same addresses", ALLOW, { allow: "10.128.0.0/9,10.0.0.1/9" }, undefined],
    ["an additional method", { ...AUTH, ...USERS }, USERS, undefined],
  ] as const)
    for (const isManual of [true, false])
      it(`${loss ? "does not return" : "returns"} to ${title} ${isManual ? "manually" : "automatically"}`, () => {
        const sim = withUsers(before);
        const { error } = sim.up([site(isManual ? "web:2" : "broken:1", after), ...others], { key: "u:new" });
        if (isManual) assert.equal(sim.up(undefined).error, "");
        assert.deepEqual([sim.images("web"), guards(sim)], ["web:1", loss ? after : before]);
        const name = /stack rollback s 1 --accept-loss (\S+)/.exec(error + sim.warnings.join(" "))?.[1];
        assert.equal(name, loss && `open:a.test:${loss}`);
        if (!name) return;
        const { losses } = sim.up(undefined, { rollbackTo: 1, acceptLosses: [name] });
        assert.deepEqual([guards(sim), losses.map((each) => each.name)], [before, [name]]);
      });

  it("replaces a method in the containers' labels", () => {
    const release = (image: string, key: string, value: string) => [
      site(image, {}, { container: { labels: { [`creel.http.${key}`]: value } } }),
      ...others,
    ];
    const sim = withUsers({});
    sim.up(release("web:1", "basic-auth", "users"));
    sim.up(release("web:2", "forward-auth", AUTH["forward-auth"]));
    assert.equal(sim.up(undefined).error, "");
    const [route] = policyOf(specOf(sim, "web")).routes;
    assert.deepEqual([sim.images("web"), route?.basicAuth, guards(sim)], ["web:1", "", AUTH]);
  });

  it("keeps each host's own list", () => {
    const second = { "b.hosts": "b.test", "b.port": "80", "b.allow": "192.0.2.1" };
    const today = { allow: "203.0.113.7", ...second };
    const sim = deployed([site("web:1", { ...ALLOW, ...second })], [site("web:2", today)]);
    assert.equal(sim.up(undefined).error, "");
    assert.deepEqual(guards(sim), { allow: "203.0.113.7", "b.allow": "192.0.2.1" });
  });

  it("keeps the secret, also in its record", () => {
    const sim = withUsers(USERS);
    sim.up([site("web:2", KEY), ...others], { key: "u:new" });
    const { content } = sim.up(undefined);
    const { secrets } = contentOf(sim.view, content);
    assert.deepEqual(
      secrets.map(({ spec }) => spec.name),
      ["s_key"],
    );
    assert.throws(() => sim.request("removeSecret", sim.view.secretByName("s_key")!.id), /s_web/);
  });

  it("leaves the old secret in place if the new one is refused", () => {
    const sim = withUsers(USERS);
    const { error } = sim.up([site("web:2", KEY), ...others], { key: "no users" });
    assert.match(error, /is not USER:PASSWORD$/);
    assert.deepEqual([sim.images("web"), guards(sim)], ["web:1", USERS]);
  });

  it("leaves the site closed if the other authentication service has failed", () => {
    const sim = deployed([site("web:1", AUTH), service("auth", "auth:1")]);
    const { error } = sim.up([site("web:1", OTHER_AUTH), service("auth2", "broken:1")], { prune: true });
    assert.deepEqual(guards(sim), OTHER_AUTH);
    assert.match(error, /creel stack rollback s 1 --accept-loss open:a.test:auth$/);
    assert.equal(sim.up(undefined, { rollbackTo: 1, acceptLosses: ["open:a.test:auth"] }).error, "");
    assert.deepEqual(guards(sim), AUTH);
  });
});

describe("a rollback that cancels a change of a data mount", () => {
  it("rolls the service back", () => {
    const db = (n: number, source: string) => [
      service("db", `db:${n}`, { container: { mounts: [{ type: "volume", source, target: "/data" }] } }),
    ];
    const sim = deployed(db(1, "s_v1"), db(2, "s_v1"));
    sim.start(db(2, "s_v2"), { acceptLosses: ["data:v1:v2"] });
    const source = () => specOf(sim, "db").task.container.mounts[0]?.source;
    sim.runUntil(() => source() === "s_v2");
    const { warnings } = sim.up(undefined, { rollbackTo: 1 });
    assert.deepEqual([sim.images("db"), source()], ["db:1", "s_v1"]);
    assert.doesNotMatch([...sim.warnings, ...warnings].join(), /not rolled back/);
  });
});

describe("the values of a manual rollback", () => {
  const QUESTION =
    /changed since deployment 1: (.*)\n.*rollback s 1 --values keep\n.*rollback s 1 --values restore$/;
  const plain = (n: number, ...env: string[]) => [service("web", `web:${n}`, { container: { env } })];
  const store = (sim: Cluster, value: string) =>
    sim.request("changeStackEnv", { stack: "s", author: "", set: [{ name: "HOST", value }], remove: [] });
  const unnamed = (n: number, value: string) =>
    plain(n, `URL=db://${value}/${n}`).map((each) => ({ ...each, envValues: [value] }));
  const named = (n: number, value: string) =>
    unnamed(n, value).map((each) => ({
      ...each,
      variables: [{ stack: "s", name: "HOST", value }],
      placeholders: [{ field: "env", index: 0, text: `URL=db://${placeholderFor("HOST")}/${n}` }],
    }));
  const fallback = plain(1, "MODE=off").map((each) => ({
    ...each,
    fallbacks: [{ key: "environment.MODE", unset: "MODE" }],
  }));

  for (const [title, first, second, name, keep, restore] of [
    ["a stored value", named(1, "old"), named(2, "new"), "HOST", "URL=db://new/1", "URL=db://old/1"],
    ["a record of 0.7.0", unnamed(1, "old"), named(2, "new"), "URL", "URL=db://new/2", "URL=db://old/1"],
    [
      "a password",
      plain(1, "DB_PASSWORD=a", "V=1"),
      plain(2, "DB_PASSWORD=b", "V=2"),
      "DB_PASSWORD",
      "DB_PASSWORD=b V=1",
      "DB_PASSWORD=a V=1",
    ],
    [
      "a password in a URL",
      plain(1, "DB=db://u:a@db"),
      plain(2, "DB=db://u:b@db"),
      "DB",
      "DB=db://u:b@db",
      "DB=db://u:a@db",
    ],
    ["a variable that was unset", fallback, plain(2, "MODE=on"), "MODE", "MODE=on", "MODE=off"],
  ] as const)
    for (const [rollbackValues, expected] of [
      ["keep", keep],
      ["restore", restore],
    ] as const)
      it(`need an answer for ${title}, and ${rollbackValues} it`, () => {
        const sim = deployed(first, second);
        store(sim, "new");
        assert.throws(
          () => sim.start(undefined),
          (error: Error) => QUESTION.exec(error.message)?.[1] === name,
        );
        assert.equal(sim.up(undefined, { rollbackValues }).state, "completed");
        assert.deepEqual([sim.images("web"), envOf(sim)], ["web:1", expected]);
      });

  for (const [title, first, second, stored, expected] of [
    ["ordinary variables", plain(1, "V=1", "KEY=a"), plain(2, "V=2", "KEY=a", "TOKEN=b"), "new", "V=1 KEY=a"],
    ["a value that was stored, but not deployed", named(1, "old"), named(2, "old"), "new", "URL=db://new/1"],
    ["a value that was set back", named(1, "old"), named(2, "new"), "old", "URL=db://old/1"],
    ["a record of 0.7.0 with today's values", unnamed(1, "old"), named(2, "old"), "old", "URL=db://old/1"],
  ] as const)
    it(`need no answer for ${title}`, () => {
      const sim = deployed(first, second);
      store(sim, stored);
      sim.up(undefined);
      assert.deepEqual([sim.images("web"), envOf(sim)], ["web:1", expected]);
    });

  it("keep a secret that a release has changed, and one that was rotated without a question", () => {
    const web = (n: number) => [
      service("web", `web:${n}`, { container: { secrets: [{ name: "s_key", file: { name: "key" } }] } }),
    ];
    const sim = new Cluster();
    sim.up(web(1), { key: "first" });
    sim.up(web(2), { key: "second" });
    assert.throws(() => sim.start(undefined), /: secret key\n/);
    sim.up(undefined, { rollbackValues: "keep" });
    assert.deepEqual([sim.images("web"), sim.keyOf("web")], ["web:1", "second"]);
    sim.request("rotateSecret", { id: sim.view.secretByName("s_key")!.id, data: Buffer.from("rotated") });
    sim.run(20_000);
    sim.up(undefined, { rollbackTo: 2 });
    assert.deepEqual([sim.images("web"), sim.keyOf("web")], ["web:2", "rotated"]);
  });
});
