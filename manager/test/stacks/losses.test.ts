import assert from "node:assert/strict";
import { ConfigReference } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RemoveStack } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { stackValue } from "@creel/shared/kinds/deployment";
import { removalsOf } from "../../src/features/deployment/removals/requests.ts";
import {
  type Change,
  describeChanges,
  type Keys,
  LossCluster,
  type Services,
  servicesOf,
} from "./loss-cluster.ts";

const db = (...volumes: string[]): Services => ({ db: { volumes } });
const web = (keys: Keys): Services => ({ web: keys });
const moved = (keys: Keys): Services => ({ db: { volumes: ["s_a:/srv/files"], ...keys } });
const site = (labels: Record<string, string>, more: Keys = {}): Services => {
  const all = Object.entries({ hosts: "a.test", port: "80", ...labels });
  return web({ labels: Object.fromEntries(all.map(([name, value]) => [`http.${name}`, value])), ...more });
};
const MOVED = "data:a@/data:a@/srv/files";
const AUTH = { "basic-auth": "users" };
const ADMIN = { "admin.hosts": "a.test", "admin.paths": "/admin", "admin.basic-auth": "users" };
const KEY = { "environment.KEY": "KEY" };
const API = { api: { labels: { "http.hosts": "a.test", "http.paths": "/api" } } };

const CHANGES: Change[] = [
  ["a renamed volume", db("s_a:/data"), db("s_b:/data"), "data:a:b"],
  ["a volume with the stack's prefix removed", db("s_a:/data"), db("a:/data"), "data:s_a:a"],
  ["a path in place of a volume", db("s_a:/data"), db("/srv/my data:/data/"), "data:a:/srv/my_data"],
  ["a new volume above the old target", db("s_a:/pg/data"), db("s_b:/pg"), "data:a:b"],
  ["a new volume below the old target", db("s_b:/pg"), db("s_a:/pg/data"), "data:b:a"],
  ["a new volume, with the old one elsewhere", db("s_a:/data"), db("s_b:/data", "s_a:/old"), "data:a:b"],
  ["a dropped volume", db("s_a:/data"), db(), "data:a:none"],
  ["a dropped volume within another", db("s_a:/app", "s_b:/app/b"), db("s_a:/app"), "data:b:none"],
  ["a dropped volume around another", db("s_a:/app", "s_b:/app/b"), db("s_b:/app/b"), "data:a:none"],
  [
    "a renamed volume of two services",
    { ...db("s_a:/d"), ...web({ volumes: ["s_a:/d"] }) },
    { ...db("s_b:/d"), ...web({ volumes: ["s_b:/d"] }) },
    "data:a:b",
  ],
  ["a renamed service with a renamed volume", db("s_a:/data"), web({ volumes: ["s_b:/data"] }), "data:a:b"],
  ["another program in place of a service", db("s_a:/data"), web({ image: "x", volumes: ["s_b:/data"] }), ""],
  [
    "a volume that another service keeps",
    db("s_a:/data"),
    { ...db(), ...web({ volumes: ["s_a:/a:ro"] }) },
    "",
  ],
  ["a removed service", db("s_a:/data"), {}, ""],
  ["another target", db("s_a:/data"), db("s_a:/srv"), "data:a@/data:a@/srv"],
  ["the parent of the target", db("s_a:/pg/data"), db("s_a:/pg"), "data:a@/pg/data:a@/pg"],
  [
    "another target of a renamed service",
    db("s_a:/data"),
    web({ volumes: ["s_a:/srv"] }),
    "data:a@/data:a@/srv",
  ],
  ["another target with an unrelated variable", db("s_a:/data"), moved({ env: ["A=1"] }), MOVED],
  [
    "another target with a word that ends like it",
    db("s_a:/data"),
    moved({ env: ["A=profiles", "B=files"] }),
    MOVED,
  ],
  [
    "another target with a similar path",
    db("s_a:/data"),
    moved({ env: ["A=/srv/files2", "B=/x/srv/files", "C=http://srv/files"] }),
    MOVED,
  ],
  ["another target with another image", db("s_a:/data"), moved({ image: "app:2" }), MOVED],
  ["another target with another working directory", db("s_a:/data"), moved({ dir: "/srv" }), MOVED],
  [
    "a target that follows the working directory",
    { db: { volumes: ["s_a:/app/files"], dir: "/app" } },
    moved({ dir: "/srv" }),
    "",
  ],
  ["another target with a variable", db("s_a:/data"), moved({ env: ["PGDATA=/srv/files/18"] }), ""],
  ["another target with a URL", db("s_a:/data"), moved({ env: ["DB=sqlite:////srv/files/db?mode=rw"] }), ""],
  ["another target with a script", db("s_a:/data"), moved({ args: ["exec app -d '/srv/files'; exit"] }), ""],
  [
    "another target with a relative argument",
    db("s_a:/data"),
    moved({ args: ["--dir=files"], dir: "/srv" }),
    "",
  ],
  [
    "the parent of the target with a variable for the old one",
    db("s_a:/srv/files/pg"),
    moved({ env: ["PGDATA=/srv/files/pg"] }),
    "data:a@/srv/files/pg:a@/srv/files",
  ],
  ["the default target again", moved({ env: ["PGDATA=/srv/files/18"] }), db("s_a:/data"), ""],
  [
    "another target with a variable for a third path",
    { db: { volumes: ["s_a:/data"], env: ["D=/data"] } },
    moved({ env: ["D=/srv/file"] }),
    MOVED,
  ],
  [
    "the upgrade to PostgreSQL 18",
    { db: { image: "postgres:17", volumes: ["s_data:/var/lib/postgresql/data"] } },
    { db: { image: "postgres:18", volumes: ["s_data18:/var/lib/postgresql"] } },
    "data:data:data18",
  ],
  ["one of two targets dropped", db("s_a:/data", "s_a:/srv"), db("s_a:/srv"), ""],
  ["a wider mount with the data in its place", db("/srv/x/db:/app/db"), db("/srv/x:/app"), ""],
  ["a renamed service with its volume", db("s_a:/data"), web({ volumes: ["s_a:/data"] }), ""],
  ["an added volume", db("s_a:/data"), db("s_a:/data", "s_b:/data/logs"), ""],
  ["the parent of a path", db("/srv/x/db:/data"), db("/srv/x:/data"), ""],
  ["the first replica's volume", db("s_a-{{.Task.Slot}}:/data"), db("s_a-1:/data"), ""],
  [
    "mounts without data",
    db("s_a:/a:ro", "s_b:/app/node_modules", "/srv/app.conf:/c", "/var/log:/l"),
    db(),
    "",
  ],
  ["a cache", db("s_a:/d"), { db: { volumes: ["s_b:/d"], labels: { volumes: "anywhere" } } }, ""],

  [
    "a default in place of a value",
    web({ env: ["KEY=1"] }),
    web({ env: ["KEY=0"], unset: KEY }),
    "value:KEY",
  ],
  ["a bare name that is unset", web({ env: ["KEY=1"] }), web({ env: ["KEY"], unset: KEY }), "value:KEY"],
  ["a command", web({ args: ["-p", "1"] }), web({ args: ["-p", ""], unset: { command: "P" } }), "value:P"],
  ["a missing env file", web({ env: ["KEY=1"] }), web({ unset: { env_file: ".env" } }), "value:KEY"],
  [
    "another variable of the same key",
    web({ env: ["KEY=a:1"], unset: KEY }),
    web({ env: ["KEY=a:"], unset: { "environment.KEY": "B" } }),
    "value:B",
  ],
  [
    "a label",
    site({ allow: "10.0.0.1" }),
    site({ allow: "10.0.0.0/8" }, { unset: { "deploy.labels.creel.http.allow": "OFFICE" } }),
    "value:OFFICE",
  ],
  [
    "a port's address",
    web({ declaredPorts: [80], hostIp: "127.0.0.1" }),
    web({ declaredPorts: [80], unset: { ports: "BIND" } }),
    "value:BIND",
  ],
  [
    "an added port with a default",
    web({ ports: [80] }),
    web({ ports: [80, 81], unset: { ports: "PORT" } }),
    "",
  ],
  [
    "a value of a renamed service",
    web({ env: ["KEY=1"] }),
    { app: { env: ["KEY="], unset: KEY } },
    "value:KEY",
  ],
  [
    "a value of a renamed service that is built",
    web({ image: "s_web:1", env: ["KEY=1"] }),
    { app: { image: "s_app:2", unset: KEY } },
    "value:KEY",
  ],
  [
    "a default of a renamed service",
    web({ env: ["KEY=1"], unset: KEY }),
    { app: { env: ["KEY=0"], unset: KEY } },
    "",
  ],
  ["a value of another program", web({ env: ["KEY=1"] }), { app: { image: "x", unset: KEY } }, ""],
  ["an edited default", web({ env: ["KEY=1"], unset: KEY }), web({ env: ["KEY=0"], unset: KEY }), ""],
  ["a default that equals the value", web({ env: ["KEY=1"] }), web({ env: ["KEY=1"], unset: KEY }), ""],
  ["a default for an empty value", web({ env: ["KEY="] }), web({ env: ["KEY=1"], unset: KEY }), ""],
  ["a new key with a default", web({}), web({ env: ["KEY=1"], unset: KEY }), ""],
  ["an empty value and a removed key", web({ env: ["A=1", "B=1"] }), web({ env: ["A="] }), ""],

  ["removed authentication", site(AUTH), site({}), "open:a.test:auth"],
  [
    "authentication in place of an allow list",
    site({ allow: "10.0.0.0/8" }),
    site(AUTH),
    "open:a.test:allow",
  ],
  [
    "an allow list that admits everyone",
    site({ allow: "10.0.0.0/8" }),
    site({ allow: "10.0.0.0/8,0.0.0.0/0" }),
    "open:a.test:allow",
  ],
  [
    "an allow list whose subnets add up to everyone",
    site({ allow: "10.0.0.0/8" }),
    site({ allow: "0.0.0.0/1,128.0.0.0/1" }),
    "open:a.test:allow",
  ],
  ["the same in IPv6", site({ allow: "10.0.0.0/8" }), site({ allow: "8000::/1,::/1" }), "open:a.test:allow"],
  [
    "an allow list with half of all addresses",
    site({ allow: "10.0.0.0/8" }),
    site({ allow: "0.0.0.0/1" }),
    "",
  ],
  ["a removed allow list that admitted everyone", site({ allow: "0.0.0.0/0,::/0" }), site({}), ""],
  ["a removed route for protected pages", site(ADMIN), site({}), "open:a.test/admin:auth"],
  [
    "a second host without the protection",
    site(ADMIN),
    site({ ...ADMIN, "b.hosts": "b.test" }),
    "open:b.test/admin:auth",
  ],
  ["a renamed host without the protection", site(AUTH), site({ hosts: "b.test" }), "open:b.test:auth"],
  ["another service below a protected path", site(AUTH), { ...site(AUTH), ...API }, "open:a.test/api:auth"],
  ["a port past the protection", site(AUTH), site(AUTH, { ports: [80] }), "open:web:80"],
  ["another port of a protected service", site(AUTH), site(AUTH, { ports: [22] }), ""],
  ["another method", site(AUTH), site({ "forward-auth": "http://sso" }), ""],
  ["a renamed host with the protection", site(AUTH), site({ ...AUTH, hosts: "b.test" }), ""],
  [
    "a redirect to a protected host",
    site(AUTH),
    site({ ...AUTH, "b.hosts": "b.test", "b.redirect": "https://a.test" }),
    "",
  ],
  [
    "a second host with the same protected path",
    site(ADMIN),
    site({ ...ADMIN, hosts: "a.test,b.test", "admin.hosts": "a.test,b.test" }),
    "",
  ],
  [
    "a third host for pages that are open",
    site({ ...AUTH, "b.hosts": "b.test" }),
    site({ ...AUTH, "b.hosts": "b.test,c.test" }),
    "",
  ],
  ["a removed site", site(AUTH), web({}), ""],
  [
    "a removed protected service below a site",
    { ...site({}), api: { labels: { ...API.api.labels, "http.basic-auth": "users" } } },
    site({}),
    "",
  ],

  ["a first deployment with a database's port", {}, { db: { ports: [5432, 80] } }, "open:db:5432"],
  ["a declared port", db(), { db: { declaredPorts: [5432] } }, ""],
  ["an accepted risk", db(), { db: { ports: [5432], labels: { "accept-risks": "public-database" } } }, ""],
  ["a renamed database that was public", { db: { ports: [5432] } }, web({ ports: [5432] }), ""],
];

describeChanges("the losses of a change", CHANGES);

describe("the leader's check for losses", () => {
  let sim: LossCluster;
  beforeEach(() => {
    sim = new LossCluster();
  });
  const volume = () => sim.view.serviceByName("s_db")?.spec.task.container.mounts[0]?.source;

  it("refuses a queued deployment if it meets another state at its start", () => {
    sim.deploy(db("s_a:/data"));
    sim.enqueue(db("s_b:/data"), { acceptLosses: ["data:a:b"] });
    sim.enqueue({ db: { image: "app:2", volumes: ["s_a:/data"] } });
    assert.match(sim.finish(), /^the stack has changed since .* --accept-loss data:b:a$/ms);
    assert.deepEqual([volume(), sim.last.startedAt], ["s_b", 0]);
  });

  for (const isCancelled of [false, true])
    it(`needs no second acceptance behind a deployment that has one${isCancelled ? ", unless that is cancelled" : ""}`, () => {
      sim.deploy(db("s_a:/data"));
      sim.enqueue(db("s_b:/data"), { acceptLosses: ["data:a:b"] });
      sim.enqueue({ db: { image: "app:2", volumes: ["s_b:/data"] } });
      if (isCancelled) sim.request("cancelDeployments", { stack: "s", author: "", number: 2 });
      assert.match(sim.finish(), isCancelled ? /--accept-loss data:a:b/ : /^completed$/);
      assert.equal(volume(), isCancelled ? "s_a" : "s_b");
    });

  it("counts the services that a partial deployment leaves alone", () => {
    sim.deploy({ ...db("s_a:/data"), ...web({ volumes: ["s_a:/data"] }) });
    assert.equal(sim.deploy(db(), { partial: true }), "completed");
    assert.throws(() => sim.deploy(web({}), { partial: true }), /--accept-loss data:a:none/);
  });

  it("refuses a config whose content falls back, but not one whose default is edited", () => {
    const deploy = (text: string, unset: Record<string, string> = {}): string => {
      const value = stackValue("s", Buffer.from(text));
      const services = servicesOf(web({ unset }));
      for (const { spec } of services)
        spec.task.container.configs = [ConfigReference.fromPartial({ name: "s_cf", file: { name: "cf" } })];
      const configs = [
        { spec: { name: "s_cf", labels: { "com.docker.stack.namespace": "s" } }, value: value.id },
      ];
      return sim.deploy({}, { content: { services, configs }, values: [value] });
    };
    const unset = { "configs./cf": "CF" };
    assert.deepEqual(
      [deploy("dev", unset), deploy("test", unset), deploy("real")],
      Array(3).fill("completed"),
    );
    assert.throws(() => deploy("dev", unset), /--accept-loss value:CF$/m);
    assert.equal(deploy("real", unset), "completed");
  });

  describe("whatever the order of commands", () => {
    const renamed: Services = { redis: { volumes: ["s_b:/data"] } };
    const refusal = /--accept-loss data:a:b$/m;
    const prune = { prune: true };
    function nodeHas(...volumes: string[]): void {
      for (const { id } of sim.view.nodes()) sim.setVolumes(id, id === "a" ? volumes : []);
    }
    function down(): void {
      sim.request("removeStack", RemoveStack.fromPartial({ stack: "s" }));
      sim.runUntil(() => removalsOf(sim.view, "s").length === 0);
    }
    beforeEach(() => {
      nodeHas("s_a");
      assert.equal(sim.deploy(db("s_a:/data"), { record: {} }), "completed");
    });

    it("refuses a renamed service beside its orphan, and asks only once", () => {
      assert.throws(() => sim.deploy(renamed), refusal);
      sim.deploy(renamed, { acceptLosses: ["data:a:b"] });
      assert.equal(sim.deploy(renamed, prune), "completed");
      assert.equal(sim.deploy({ ...renamed, queue: { volumes: ["s_c:/data"] } }), "completed");
    });

    it("refuses to prune a service after a partial deployment has added its successor", () => {
      sim.deploy(renamed, { partial: true });
      assert.throws(() => sim.deploy(renamed, prune), refusal);
    });

    it("lets one of two services go that were deployed together", () => {
      sim.deploy(renamed, { partial: true });
      sim.deploy({ ...db("s_a:/data"), ...renamed, ...web({ image: "x" }) });
      assert.equal(sim.deploy(renamed, prune), "completed");
    });

    for (const [title, remove] of [
      ["the service", () => sim.deploy(web({ image: "x" }), prune)],
      ["the stack", () => down()],
    ] as const)
      it(`refuses another volume after the removal of ${title}, while the data exists`, () => {
        remove();
        for (const services of [db("s_b:/data"), renamed]) assert.throws(() => sim.deploy(services), refusal);
        assert.equal(sim.deploy(db("s_a:/data"), { record: {} }), "completed");
        remove();
        nodeHas();
        assert.equal(sim.deploy(db("s_b:/data")), "completed");
      });
  });

  it("knows a default from the history, and takes a label for a value only once", () => {
    const labels = { "accept-loss": "value:KEY" };
    sim.deploy(web({ env: ["KEY=secret"] }));
    assert.equal(sim.deploy(web({ env: ["KEY=a"], unset: KEY, labels })), "completed");
    assert.equal(sim.deploy(web({ env: ["KEY=b"], unset: KEY, labels })), "completed");
    sim.deploy(web({ env: ["KEY=secret"], labels }));
    assert.throws(
      () => sim.deploy(web({ env: ["KEY=b"], unset: KEY, labels })),
      /left over from an earlier deployment/,
    );
  });

  it("remembers every repository, also past a deployment without one, and checks removals", () => {
    const from = (repository: string) => ({ record: { source: { repository } } });
    const down = (repository: string) =>
      sim.request("removeStack", RemoveStack.fromPartial({ stack: "s", repository }));
    for (const repository of ["git/shop", "git/Shop, folder deploy", ""])
      sim.deploy(web({}), from(repository));
    assert.throws(() => sim.deploy(web({}), from("git/blog")), /--accept-loss project:git\/blog$/);
    assert.throws(() => down("git/blog"), /--accept-loss project:git\/blog$/);
    sim.deploy(web({}), { ...from("git/blog"), acceptLosses: ["project:git/blog"] });
    assert.partialDeepStrictEqual(sim.last.losses, [{ name: "project:git/blog", accepted: true }]);
    down("git/shop");
  });
});
