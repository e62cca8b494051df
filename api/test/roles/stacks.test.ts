import assert from "node:assert/strict";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { Procedure, type RemoveStack } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { type Deploy, Deployment, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentValue, DEPLOYMENTS, STACK_VALUES, stackValue } from "@creel/shared/kinds/deployment";
import { PREVIEWS } from "@creel/shared/kinds/previews";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { policyOf } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import { itChecks, named, type Request, spec, TwoTeams } from "./cluster.ts";

const deploy = (content: object, stack = "shop"): Request => ["deploy", { stack, content }];

describe("a deployer", () => {
  const cluster = new TwoTeams();
  for (const subject of ["shop", "blog"])
    cluster.write(
      PROCEDURES.put(Procedure.fromPartial({ id: `removal-${subject}`, kind: "removal", subject })),
    );
  cluster.write(PROCEDURES.put(Procedure.fromPartial({ id: "drain", kind: "drain", subject: "shop" })));

  const requestsFor = (stack: string): Request[] => [
    deploy({}, stack),
    ["removeStack", { stack }],
    ["removeStack", { stack, volumes: {} }],
    ["forgetStack", stack],
    ["removePreview", stack],
    ["cancelDeployments", { stack }],
    ["promoteCanary", { stack }],
    ["cancelProcedure", `removal-${stack}`],
    ["storeStackValue", { id: `${stack}/hash` }],
    ["changeStackEnv", { stack }],
    ["createService", { spec: spec(`${stack}_new`) }],
    ["updateService", { id: `${stack}_web`, spec: spec(`${stack}_web`) }],
    ["restartService", `${stack}_web`],
    ["restartReplica", { id: `${stack}_web`, slot: 1 }],
    ["changeRunState", { id: `${stack}_web`, action: "stop" }],
    ["wakeService", `${stack}_web`],
    ["removeService", `${stack}_web`],
    ["runJob", `${stack}_web`],
    ["pauseJob", { id: `${stack}_web` }],
    [
      "setMaintenance",
      { routes: policyOf(cluster.scope.view.service(`${stack}_web`)?.spec).routes.map(({ id }) => id) },
    ],
    ["createNetwork", { spec: named(`${stack}_new`) }],
    ["removeNetwork", `${stack}_net`],
    ["createSecret", { spec: named(`${stack}_new`) }],
    ["updateSecret", { id: `${stack}_key`, spec: named(`${stack}_key`) }],
    ["rotateSecret", { id: `${stack}_key` }],
    ["removeSecret", `${stack}_key`],
    ["createConfig", { spec: named(`${stack}_new`) }],
    ["updateConfig", { id: `${stack}_conf`, spec: named(`${stack}_conf`) }],
    ["rotateConfig", { id: `${stack}_conf` }],
    ["removeConfig", `${stack}_conf`],
  ];
  for (const [i, own] of requestsFor("shop").entries())
    it(`may request ${own[0]} for their stack, and not for another team's`, async () => {
      assert.equal(await cluster.refusal(own), "");
      assert.match(await cluster.refusal(requestsFor("blog")[i] ?? assert.fail()), /blog/);
    });

  itChecks(
    () => cluster,
    [
      [
        "remove a stack whose name only begins like theirs",
        ["removeStack", { stack: "shop2" }],
        /stack shop2/,
      ],
      ["remove a service that does not exist", ["removeService", "shop_none"], /does not belong/],
      [
        "create a service without a label in another team's stack",
        ["createService", { spec: { ...spec("blog_new"), labels: {} } }],
        /must begin with shop_/,
      ],
      ["cancel a drain", ["cancelProcedure", "drain"], /cancel the operation/],
      ["change the cluster", ["updateCluster", {}], /make this change/],
      ["remove a node", ["removeNode", {}], /make this change/],
      ["write stored objects", ["writeObjects", {}], /make this change/],
      ["create an object without a label", ["createNetwork", { spec: { name: "shop_new" } }]],
      [
        "create one with a name outside their stack",
        ["createNetwork", { spec: { name: "new" } }],
        /must begin with shop_/,
      ],
      [
        "create one with their label and another stack's name",
        ["createNetwork", { spec: { ...named("shop_new"), name: "blog_new" } }],
        /must begin with shop_/,
      ],
      [
        "create one with their name and another stack's label",
        ["createNetwork", { spec: { ...named("blog_new"), name: "shop_new" } }],
        /in the stack blog/,
      ],
    ],
  );

  it("owns an object without a label by its name, unless a stack with a longer name does", () => {
    const cluster = new TwoTeams();
    cluster.network({ name: "shop_eu_net", labels: { [STACK_LABEL]: "shop_eu" } });
    const { scope } = cluster;
    for (const [name, isOwn] of Object.entries({
      shop_db: true,
      shop_eu_db: false,
      blog_db: false,
      shop: false,
    }))
      assert.deepEqual([scope.owns({ name, labels: {} }), scope.ownsName(name)], [isOwn, isOwn], name);
  });

  it("with several stacks may not name an object after one and label it with another", async () => {
    const cluster = new TwoTeams({}, ["shop", "wiki"]);
    assert.equal(await cluster.refusal(["createNetwork", { spec: named("wiki_net") }]), "");
    const mixed = { ...named("wiki_net"), name: "shop_new" };
    assert.match(await cluster.refusal(["createNetwork", { spec: mixed }]), /must begin with wiki_/);
  });

  it("with a pattern may use what is shared with it or with one of its stacks", () => {
    const { scope } = new TwoTeams({}, ["pr-*"]);
    const mayUse = (stacks: string) => scope.mayUse(named("blog_net", { "creel.stacks": stacks }));
    assert.deepEqual(["pr-*", "wiki,pr-1", "wiki", "p*"].map(mayUse), [true, true, false, false]);
    assert.equal(scope.mayUse({ name: "ingress", labels: {} }), false);
  });
});

describe("a deployer's removal of volumes", () => {
  it("is limited to their stack's plain volumes and those granted to it, whatever the request says", async () => {
    const cluster = new TwoTeams({ volumes: ["shop_granted", "blog_lent", "shop_read:ro"] });
    const withDriver = ["shop_nfs", "shop_granted", "shop_read"];
    const own = Object.fromEntries(["shop_data", "admins", ...withDriver].map((name) => [name, "shop"]));
    cluster.volumes({ ...own, blog_data: "blog", blog_lent: "blog" }, withDriver);
    for (const limited of [false, true]) {
      const selection = { declared: ["blog_data", "blog_lent", "shop_new"], limited, allowed: ["admins"] };
      const { volumes } = await cluster.allowed<RemoveStack>([
        "removeStack",
        { stack: "shop", volumes: selection },
      ]);
      assert.deepEqual(
        [volumes?.limited, volumes?.allowed],
        [true, ["shop_data", "shop_granted", "shop_new"]],
      );
    }
  });

  it("happens only on request", async () => {
    const { volumes } = await new TwoTeams().allowed<RemoveStack>(["removeStack", { stack: "shop" }]);
    assert.equal(volumes, undefined);
  });
});

describe("a deployer of previews", () => {
  const cluster = new TwoTeams({}, ["shop", "pr-*"]);
  cluster.write(PREVIEWS.put(Preview.fromPartial({ id: "pr-1", prefix: "pr" })));
  cluster.service(spec("pr-1_web"));
  const unlabelled = ServiceSpec.fromPartial({ ...spec("pr-1_web"), labels: {} });
  itChecks(
    () => cluster,
    [
      ["open one", ["openPreview", { stack: "pr-2", prefix: "pr" }]],
      [
        "open one with another prefix",
        ["openPreview", { stack: "pr-2", prefix: "blog" }],
        /previews blog-\*/,
      ],
      ["make another team's stack a preview", ["openPreview", { stack: "blog", prefix: "pr" }], /stack blog/],
      ["deploy one", ["deploy", { stack: "pr-2", content: {}, preview: { prefix: "pr" } }]],
      [
        "deploy one with another prefix",
        ["deploy", { stack: "pr-2", content: {}, preview: { prefix: "blog" } }],
        /previews blog-\*/,
      ],
      ["deploy an ordinary stack among them", deploy({}, "pr-2"), /are previews/],
      ["create a service among them", ["createService", { spec: spec("pr-2_web") }], /are previews/],
      [
        "take a service out of one",
        ["updateService", { id: "pr-1_web", spec: unlabelled }],
        /that is a preview/,
      ],
    ],
  );
});

describe("a deployment by a deployer", () => {
  const cluster = new TwoTeams();
  const privileged = { capAdd: ["SYS_ADMIN"] };
  const secrets = [{ id: "shop_root", name: "shop_root" }];
  cluster.network(named("blog_shared", { "creel.stacks": "shop" }));
  cluster.file("secret", named("shop_root"));
  cluster.service(spec("shop_admin", { ...privileged, secrets }));
  const value = (text: string): string => stackValue("shop", Buffer.from(text)).id;
  const service = (...args: Parameters<typeof spec>) => ({ services: [{ spec: spec(...args) }] });

  itChecks(
    () => cluster,
    [
      [
        "change the variables of an admin's service",
        ["changeStackEnv", { stack: "shop" }],
        /service shop_admin/,
      ],
      ["have their own networks", deploy({ networks: [named("shop_net"), named("shop_new")] })],
      ["use a network that is shared with them", deploy({ networks: [named("blog_shared")] })],
      ["use another team's network", deploy({ networks: [named("blog_net")] }), /use the network blog_net/],
      ["create another team's network", deploy({ networks: [named("blog_new")] }), /create the network/],
      [
        "have their own secrets",
        deploy({ secrets: [{ spec: named("shop_key") }, { spec: named("shop_new") }] }),
      ],
      [
        "create another team's secret",
        deploy({ secrets: [{ spec: named("blog_new") }] }),
        /create the secret/,
      ],
      [
        "change another team's config",
        deploy({ configs: [{ spec: named("blog_conf") }] }),
        /change the config/,
      ],
      [
        "guess the value of another team's secret",
        deploy({ secrets: [{ spec: named("blog_key"), value: value("value") }] }),
        /change the secret/,
      ],
      [
        "repeat the secret of an admin's service",
        deploy({ secrets: [{ spec: named("shop_root"), value: value("value") }] }),
      ],
      [
        "change that secret",
        deploy({ secrets: [{ spec: named("shop_root"), value: value("former") }] }),
        /shop_admin uses it/,
      ],
      [
        "label that secret",
        deploy({ secrets: [{ spec: named("shop_root", { a: "b" }), value: value("value") }] }),
        /shop_admin uses it/,
      ],
      ["create a service", deploy(service("shop_new"))],
      ["create a privileged service", deploy(service("shop_new", privileged)), /capability SYS_ADMIN/],
      ["create another team's service", deploy(service("blog_new")), /create the service/],
      [
        "take over another team's service",
        deploy({ services: [{ spec: { ...spec("shop_web"), name: "blog_web" } }] }),
        /update the service blog_web/,
      ],
      [
        "mount another team's secret by giving the id of their own",
        deploy(service("shop_new", { secrets: [{ id: "shop_key", name: "blog_key" }] })),
        /the secret blog_key/,
      ],
      [
        "run an image by its id",
        deploy(service("shop_new", { image: `sha256:${"c".repeat(64)}` })),
        /by its id/,
      ],
    ],
  );

  it("locks the existing services that they may not change, so that the leader refuses a change", async () => {
    const lockedBy = async (content: object) =>
      Object.keys(
        (await cluster.allowed<Deploy>(["deploy", { stack: "shop", content, locked: { x: "" } }])).locked,
      );
    assert.deepEqual(await lockedBy(service("shop_web")), []);
    assert.deepEqual(await lockedBy(service("shop_web", privileged)), ["shop_web"]);
    assert.deepEqual(await lockedBy(service("shop_admin")), ["shop_admin"]);
  });

  it("reports an invalid label as an error", async () => {
    const content = service(
      "shop_web",
      {},
      { labels: { "creel.http.hosts": "shop.test", "creel.http.port": "x" } },
    );
    await assert.rejects(cluster.allowed(deploy(content)), /service shop_web: .*creel.http.port/);
  });

  it("that is a rollback is checked like the deployment that it restores", async () => {
    const cluster = new TwoTeams();
    const contents = [
      service("shop_old", privileged),
      service("shop_old", { image: "blog_app" }),
      service("shop_web"),
    ];
    for (const [i, content] of contents.entries()) {
      const stored = contentValue("shop", StackContent.fromPartial(content));
      const fields = { id: `shop/${i + 1}`, stack: "shop", number: i + 1, content: stored.id, startedAt: 1 };
      cluster.write(
        STACK_VALUES.put(stored),
        DEPLOYMENTS.put(Deployment.fromPartial({ ...fields, state: "completed" })),
      );
    }
    assert.match(await cluster.refusal(["deploy", { stack: "shop", rollbackTo: 1 }]), /capability SYS_ADMIN/);
    // An image that the stack has run before may be restored, but not deployed anew.
    assert.equal((await cluster.allowed<Deploy>(["deploy", { stack: "shop" }])).rollbackTo, 2);
    assert.match(await cluster.refusal(deploy(contents[1] ?? {})), /use the image blog_app/);
  });
});
