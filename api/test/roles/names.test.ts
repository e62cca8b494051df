// A deployer cannot capture the requests that are meant for another stack.
import assert from "node:assert/strict";
import { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { PREVIEWS } from "@creel/shared/kinds/previews";
import { policyOf } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import { itChecks, named, type Request, type Row, spec, TwoTeams } from "./cluster.ts";

type Labels = Record<string, string>;

const create = (...args: Parameters<typeof spec>): Request => ["createService", { spec: spec(...args) }];
const update = (...args: Parameters<typeof spec>): Request => [
  "updateService",
  { id: args[0], spec: spec(...args) },
];

describe("with DNS names, a deployer", () => {
  const aliased = (...aliases: string[]) => ({
    task: { container: { image: "nginx" }, networks: [{ target: "shop_net", aliases }] },
  });
  const alias = (name: string): Request => create("shop_new", {}, aliased(name));
  const cluster = new TwoTeams();
  cluster.service(spec("blog_DB", {}, { task: { container: {}, members: {} } }));
  cluster.service(spec("eu.shop_db"));
  cluster.service({ ...spec("monitor"), labels: {} });
  cluster.network({ name: "public", labels: {} });
  cluster.network(named("blog_Back"));
  cluster.service(spec("shop_old", {}, aliased("blog_web")));
  const taken = /which is a name of another stack/;
  const free = [
    "db",
    "shop_web",
    "blog_webs",
    "blog_web-1",
    "monitor",
    "db.public",
    "db.shop_net",
    "a.blog_web",
  ];
  const ofOthers = ["blog_web", "BLOG_WEB.", "tasks.blog_web", "blog_web.shop_net", "blog_db", "blog_db-2"];

  itChecks(
    () => cluster,
    [
      ...free.map((name): Row => [`have the alias ${name}`, alias(name)]),
      ...[...ofOthers, "db.blog_net", "db.blog_back", "db.eu"].map(
        (name): Row => [`have the alias ${name}`, alias(name), taken],
      ),
      ["keep an alias that an admin has given", update("shop_old", {}, aliased("blog_web", "www"))],
      ["add another to it", update("shop_old", {}, aliased("blog_web", "blog_db")), /alias blog_db,/],
      ["have a host name in their domain", create("shop_new", { hostname: "db.shop.stack" })],
      ["have a host name that only an alias would extend", create("shop_new", { hostname: "db.eu" })],
      ["have one in another's", create("shop_new", { hostname: "db.wiki.stack" }), taken],
      ["have one in a domain below theirs", create("shop_new", { hostname: "db.eu.shop.stack" }), taken],
      ["build one from a template", create("shop_new", { hostname: "blog_db-{{.Task.Slot}}" }), taken],
      ["leave an invalid template to the node", create("shop_new", { hostname: "{{.Nothing}}" })],
      [
        "take a container name",
        create("shop_new", {}, { labels: { "creel.container-name": "blog_web" } }),
        taken,
      ],
    ],
  );

  it("may have names in their own domain, although it lies below another stack's", async () => {
    const cluster = new TwoTeams({}, ["eu.blog"]);
    assert.equal(await cluster.refusal(create("eu.blog_db", { hostname: "db.eu.blog.stack" })), "");
  });
});

describe("with routes, a deployer", () => {
  const routed = (hosts: string, more: Labels = {}) => ({
    labels: { "creel.http.hosts": hosts, "creel.http.port": "80", ...more },
  });
  const route = (...args: Parameters<typeof routed>): Request => create("shop_new", {}, routed(...args));
  const withAuth = (secret: string) => routed("shop.test", { "creel.http.basic-auth": secret });
  const auth = (secret: string): Request => create("shop_new", {}, withAuth(secret));
  const cluster = new TwoTeams({ hostnames: ["shared.example", "*.lent.example"] });
  cluster.deployer("colleague", ["wiki", "shop"], { hostnames: ["team.example"] });
  cluster.deployer("other", ["news"], { hostnames: ["www.news.example", "*.press.example"] });
  cluster.service(
    spec("blog_sites", {}, routed("*.blog.example,www.docs.example,shared.example,a.lent.example")),
  );
  cluster.service(spec("shop_old", {}, routed("*,blog.test", { "creel.http.basic-auth": "blog_key" })));
  for (const name of ["users", "shop_users", "shop_blog_key"]) cluster.file("secret", named(name));
  cluster.file("secret", named("blog_tls", { "creel.stacks": "shop" }));
  const free = ["new.example", "shop.test", "*.shop.example", "a.b.blog.example", "api.docs.example"];
  const granted = ["shared.example", "a.lent.example", "team.example", "press.example", "awww.news.example"];
  const taken = [
    "a.blog.example",
    "*.docs.example",
    "www.news.example",
    "*.news.example",
    "a.b.press.example",
  ];

  itChecks(
    () => cluster,
    [
      ...[...free, ...granted].map((host): Row => [`serve ${host}`, route(host)]),
      ...taken.map((host): Row => [`serve ${host}`, route(`new.example,${host}`), /of another stack/]),
      [
        "serve a path of another team's host",
        route("blog.test", { "creel.http.paths": "/a" }),
        /--hostname blog/,
      ],
      ["serve all hosts", route("new.example,*"), /: the host \*, which matches all hosts$/],
      [
        "keep what an admin has given",
        update("shop_old", {}, routed("*,blog.test", { "creel.http.basic-auth": "blog_key" })),
      ],
      [
        "add a path to that",
        update("shop_old", {}, routed("blog.test", { "creel.http.paths": "/a" })),
        /blog.test/,
      ],
      ["protect a site with their secret", auth("shop_key")],
      ["name one that they have yet to create", auth("next")],
      ["use a shared certificate", route("shop.test", { "creel.http.certificate": "blog_tls" })],
      ["use another team's", route("shop.test", { "creel.http.certificate": "blog_key" }), /secret blog_key/],
      ["name one that another team has yet to create", auth("blog_next"), /secret blog_next/],
      ["name their own, if it would fall back to an admin's", auth("users"), /secret users/],
    ],
  );

  it("may not put another team's route into maintenance along with their own", async () => {
    const idsOf = (name: string) =>
      policyOf(cluster.scope.view.service(name)?.spec).routes.map(({ id }) => id);
    const routes = [...idsOf("shop_web"), ...idsOf("blog_sites").slice(0, 1)];
    assert.match(await cluster.refusal(["setMaintenance", { routes }]), /blog_sites/);
  });
});

describe("among previews, a deployer", () => {
  const cluster = new TwoTeams({}, ["pr-*", "shop", "qa-"]);
  cluster.service(spec("pr-old_web"));
  cluster.write(PREVIEWS.put(Preview.fromPartial({ id: "pr-1", prefix: "pr" })));
  const unlabelled = (name: string) => ({ ...spec(name), labels: {} });
  cluster.service(unlabelled("pr-1_admins"));
  const moved = { ...spec("shop_web"), labels: { [STACK_LABEL]: "pr-2" } };
  itChecks(
    () => cluster,
    [
      ["deploy a stack that had such a name before", ["deploy", { stack: "pr-old", content: {} }]],
      ["add a service to a preview", create("pr-1_db")],
      ["add one without the label", ["createService", { spec: unlabelled("pr-1_db") }], /that is a preview/],
      ["start a stack without the label", ["createService", { spec: unlabelled("pr-2_db") }], /are previews/],
      [
        "update an admin's service there",
        ["updateService", { id: "pr-1_admins", spec: unlabelled("pr-1_admins") }],
      ],
      ["move a service to a new stack", ["updateService", { id: "shop_web", spec: moved }], /are previews/],
    ],
  );

  it("needs a pattern, and not only a stack that is named like its prefix", async () => {
    const request: Request = ["openPreview", { stack: "qa-", prefix: "qa" }];
    assert.match(await new TwoTeams({}, ["qa-"]).refusal(request), /previews qa-\*/);
  });
});
