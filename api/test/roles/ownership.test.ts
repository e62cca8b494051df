// The section "Ownership" of docs/reference/permissions.md.
import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { Ownership } from "@creel/shared/gen/cluster/v1/users.ts";
import { OWNERSHIPS, SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { directoryOf, USERS } from "@creel/shared/kinds/users";
import { claimImageName, type NamesContext } from "../../src/roles/images.ts";
import { change, contextOf, DEPLOYER, refusalOf } from "./backend.ts";
import { itChecks, named, type Request, spec, TwoTeams } from "./cluster.ts";

const record = (teams: TwoTeams, id: string, stack: string, presumed = false): void =>
  teams.write(OWNERSHIPS.put(Ownership.fromPartial({ id, stack, presumed })));

/** The stack that is recorded for good. */
function ownerOf(teams: TwoTeams, id: string): string | undefined {
  const found = teams.scope.view.of(OWNERSHIPS).get(id);
  return found?.presumed ? undefined : found?.stack;
}

describe("a deployer who tags an image", () => {
  /** Who else has an image of the name. */
  interface World {
    onNodes?: { pulled?: boolean; tagged?: boolean }[];
    silent?: string[];
    local?: string[][];
    inRegistry?: string[];
    audited?: object[];
    control?(): never;
  }
  function tag(teams: TwoTeams, name: string, world: World = {}): Promise<string> {
    const { onNodes = [], silent = [], local = [], inRegistry = [], audited = [], control } = world;
    const context = {
      cluster: {
        view: async () => teams.scope.view,
        control: control ?? (({ kind }: ControlRequest) => teams.apply("writeObjects", kind?.value)),
        findImages: async () => ({ found: onNodes.map((each) => ({ node: "n2", ...each })), silent }),
      },
      engine: {
        images: {
          list: async () => ({ images: local.map((repoTags) => ({ repoTags })) }),
          async resolve({ ref }: { ref: string }) {
            if (!inRegistry.includes(ref)) throw new CreelError("registry_not_found", { message: "no" });
          },
        },
      },
      registry: () => ({}),
      audit: { read: async () => ({ Entries: audited }) },
    };
    return refusalOf(() => claimImageName(teams.scope, context as unknown as NamesContext, name));
  }
  let teams: TwoTeams;
  beforeEach(() => {
    teams = new TwoTeams({ images: ["acme/tool", "acme/shop-*"] });
  });

  for (const name of ["shop_api", "shop", "shop-api", "shop/api", "registry.test/team/shop-api"])
    it(`gets the free name ${name} for good`, async () => {
      assert.equal(await tag(teams, `${name}:1`, { local: [[], ["nginx:1"]] }), "");
      assert.equal(ownerOf(teams, `image/${name}`), "shop");
      assert.equal(await tag(teams, `${name}:2`, { onNodes: [{ pulled: true }], control: assert.fail }), "");
    });

  it("may use a granted name without owning it", async () => {
    for (const name of ["acme/tool", "acme/shop-api"])
      assert.equal(await tag(teams, name, { control: assert.fail }), "");
    for (const name of ["acme/tools", "acme/blog"])
      assert.match(await tag(teams, name), /must be named shop, /);
  });

  it("gets no name of another stack, and none that an admin has revoked", async () => {
    record(teams, "image/shop-revoked", "");
    record(teams, "image/shop-theirs", "blog");
    assert.match(await tag(teams, "blog_api"), /belongs to the stack blog/);
    assert.match(await tag(teams, "shop-theirs"), /belongs to the stack blog/);
    assert.match(await tag(teams, "shop-revoked"), /revoked the name/);
    assert.match(await tag(teams, "registry.test/blog/shop"), /reserved for the stack blog/);
    assert.equal(await tag(teams, "registry.test/shop/shop"), "");
  });

  it("gets no name that another stack runs, unless that service is scaled to 0", async () => {
    teams.service(spec("blog_app", { image: "shop_api" }));
    assert.match(await tag(teams, "shop_api"), /blog_app runs it/);
    teams.service(spec("blog_app", { image: "shop_api" }, { mode: { $case: "replicated", value: {} } }));
    assert.equal(await tag(teams, "shop_api"), "");
  });

  it("gets no name that is granted to another team", async () => {
    teams.deployer("colleague", ["wiki", "shop"], { images: ["shop-ours"] });
    teams.deployer("other", ["wiki"], { images: ["shop-theirs"] });
    assert.match(await tag(teams, "shop-theirs"), /granted to other/);
    assert.equal(await tag(teams, "shop-ours"), "");
  });

  const TAKEN: [string, World, RegExp][] = [
    ["another node has", { onNodes: [{ tagged: true }] }, /n2 has an image/],
    ["this node has with another tag", { local: [["nginx:2"], ["nginx:1", "shop-api:0"]] }, /this node has/],
    ["its registry has", { inRegistry: ["shop-api:1"] }, /its registry has/],
    ["its registry has as latest", { inRegistry: ["shop-api:latest"] }, /its registry has/],
  ];
  for (const [title, world, refusal] of TAKEN)
    it(`gets no name that ${title}`, async () => {
      assert.match(await tag(teams, "shop-api:1", world), refusal);
      assert.equal(ownerOf(teams, "image/shop-api"), undefined);
    });

  it("gets the name of an image that an admin has built for their stack, but not of a public one", async () => {
    for (const [i, image] of ["shop-api", "shop-job", "shop/api"].entries())
      teams.service(spec(`shop_${i}`, { image }));
    teams.deployer("other", ["wiki"], { images: ["shop-api"] });
    const [built, inRegistry] = [[{ tagged: true }], ["shop-api:latest", "shop/api:latest"]];
    assert.match(await tag(teams, "shop-api", { onNodes: [...built, { pulled: true }] }), /n2 has/);
    assert.match(await tag(teams, "shop-api", { onNodes: [{}], inRegistry }), /its registry has/);
    assert.equal(await tag(teams, "shop-api", { onNodes: [{}, ...built], inRegistry }), "");
    assert.equal(await tag(teams, "shop-job", { local: [["shop-job:1"]] }), "");
    assert.equal(await tag(teams, "shop/api", { inRegistry }), "");
    assert.equal(ownerOf(teams, "image/shop-api"), "shop");
  });

  it("gets a name that they had built or pushed before owners were recorded", async () => {
    const directory = directoryOf(teams.scope.view) ?? assert.fail();
    teams.write(USERS.put({ ...directory, ownersSince: 2_000 }));
    const entry = {
      Time: new Date(1_999).toISOString(),
      Via: "tls",
      Action: "build",
      Object: "shop-api:0",
      Result: "ok",
    };
    const tagAfter = (...audited: object[]) => tag(teams, "shop-api", { onNodes: [{}], audited });
    const others = [
      { Time: new Date(2_000).toISOString() },
      { Via: "local" },
      { Action: "image pull" },
      { Object: "shop-job" },
      { Result: "denied" },
    ].map((change) => ({ ...entry, ...change }));
    assert.match(await tagAfter(...others), /n2 has an image/);
    assert.equal(await tagAfter(...others, entry), "");
  });

  it("loses a race for a name against another stack, but not against their own", async () => {
    const lostTo = (stack: string, name: string) => () => {
      record(teams, `image/${name}`, stack);
      throw new CreelError("out_of_sequence");
    };
    assert.match(await tag(teams, "shop-a", { control: lostTo("blog", "shop-a") }), /has just taken it/);
    assert.equal(await tag(teams, "shop-b", { control: lostTo("shop", "shop-b") }), "");
    const control = () => assert.fail(new CreelError("no_leader"));
    await assert.rejects(tag(teams, "shop-c", { control }), { code: "no_leader" });
  });
});

describe("with the images of services, a deployer", () => {
  const teams = new TwoTeams({ images: ["blog_lent"] });
  record(teams, "image/shop_taken", "blog");
  record(teams, "image/blog-api", "blog");
  record(teams, "image/shop-api", "shop");
  teams.service(spec("shop_admins", { image: "shop-public" }));
  teams.service(spec("blog_app", { image: "shop_lent" }));
  const run = (image: string): Request => ["createService", { spec: spec("shop_new", { image }) }];
  const pin = (name: string) => run(`${name}:1@sha256:${"c".repeat(64)}`);
  const unknown = /no node has this digest/;
  itChecks(
    () => teams,
    [
      ["run a public name that looks like another stack's", run("blog-api")],
      ["run a name of no stack", run("some_tool")],
      ["run another stack's image that is granted", run("blog_lent")],
      [
        "run one that another stack has built under a name like theirs",
        run("shop_taken"),
        /of the stack blog/,
      ],
      ["pin any digest of a granted name", pin("blog_lent")],
      ["pin any digest of a name that they have claimed", pin("shop-api")],
      ["pin any digest of a free name", pin("shop-free"), unknown],
      ["pin any digest of a name that their stack only runs", pin("shop-public"), unknown],
      ["pin any digest of a name that another stack runs", pin("shop_lent"), unknown],
    ],
  );
});

describe("what a deployer creates", () => {
  let teams: TwoTeams;
  beforeEach(() => {
    teams = new TwoTeams({ volumes: ["shared", "archive:ro", "shop_own:ro"] });
  });
  const mounting = (...sources: string[]) => {
    const mounts = sources.map((each, i) => {
      const [source, mode] = each.split(":");
      return { type: "volume", source, target: `/${i}`, readOnly: mode === "ro" };
    });
    return spec("shop_db", {
      mounts: [...mounts, { type: "tmpfs", target: "/tmp" }, { type: "volume", target: "/a" }],
    });
  };
  const request = (each: Request) => change(contextOf(teams, DEPLOYER), each);
  async function deploy(...sources: string[]): Promise<unknown[]> {
    const [spec, isNew] = [mounting(...sources), !teams.scope.view.service("shop_db")];
    await request(isNew ? ["createService", { spec }] : ["updateService", { id: spec.name, spec }]);
    teams.service(spec);
    const limits = teams.scope.view.of(SERVICE_LIMITS).get("shop_db");
    return [{ ...limits?.volumes }, limits?.onlyRead];
  }

  it("is recorded for the nodes: whose its volumes must be, and which it may only read", async () => {
    const perTask = "shop_{{.Task.Slot}}";
    assert.deepEqual(await deploy("shop_data", perTask, "shared:ro", "archive:ro", "shop_own:ro"), [
      { shop_data: "shop", [perTask]: "shop" },
      ["archive"],
    ]);
    const records = teams.scope.view.of(OWNERSHIPS).list();
    assert.deepEqual(
      records.map(({ id }) => id),
      ["volume/shop_data"],
    );
    assert.equal(ownerOf(teams, "volume/shop_data"), "shop");
  });

  it("keeps the limits of its previous spec, to which it may roll back", async () => {
    await deploy("shop_old", "archive:ro");
    assert.deepEqual(await deploy("shop_data"), [{ shop_old: "shop", shop_data: "shop" }, ["archive"]]);
    assert.deepEqual(await deploy("shop_data"), [{ shop_data: "shop" }, []]);
  });

  it("has limits even without volumes, and also if an admin created it", async () => {
    teams.service(mounting("shop_admins"));
    assert.deepEqual(await deploy(), [{}, []]);
  });

  it("writes nothing more when it is deployed again", async () => {
    await deploy("shop_data");
    const sent: unknown[] = [];
    const cluster = { control: async ({ kind }: ControlRequest) => ({ id: `${sent.push(kind?.$case)}` }) };
    await change(contextOf(teams, DEPLOYER, { cluster }), [
      "updateService",
      { id: "shop_db", spec: mounting("shop_data") },
    ]);
    assert.deepEqual(sent, ["updateService"]);
  });

  it("does not make a volume theirs that is lent to them", async () => {
    teams = new TwoTeams({ volumes: ["blog_data"] });
    await deploy("blog_data");
    assert.equal(teams.scope.view.of(OWNERSHIPS).size, 0);
  });

  it("makes a presumed owner permanent", async () => {
    record(teams, "volume/shop_data", "shop", true);
    await deploy("shop_data");
    assert.equal(ownerOf(teams, "volume/shop_data"), "shop");
  });

  it("does not cost the stack an image that an admin has deployed", async () => {
    teams.service(spec("shop_db", { image: "shop_api" }));
    await deploy();
    assert.equal(ownerOf(teams, "image/shop_api"), "shop");
  });

  for (const kind of ["Secret", "Config", "Network"] as const)
    it(`belongs to their stack if it is a ${kind.toLowerCase()} without a label`, async () => {
      const id = `${kind.toLowerCase()}/new`;
      await request([`create${kind}`, { spec: named("shop_labelled") }]);
      assert.equal(ownerOf(teams, id), undefined);
      await request([`create${kind}`, { spec: { name: "shop_plain" } }]);
      assert.equal(ownerOf(teams, id), "shop");
    });

  it("has an unknown outcome, not a refusal, if only the record of its owner fails", async () => {
    const control = async ({ kind }: ControlRequest) =>
      kind?.$case === "writeObjects" ? assert.fail() : { id: "new" };
    const context = contextOf(teams, DEPLOYER, { cluster: { control } });
    await assert.rejects(change(context, ["createSecret", { spec: { name: "shop_a" } }]), {
      code: "proposal_dropped",
    });
  });

  it("never reaches the leader if it is refused", async () => {
    const context = contextOf(teams, DEPLOYER, { cluster: { control: assert.fail } });
    assert.match(
      await refusalOf(() => change(context, ["createService", { spec: mounting("blog_data") }])),
      /blog_data/,
    );
  });

  it("is checked against the latest state, not that of a manager that lags", async () => {
    const before = teams.scope.view;
    record(teams, "volume/shop_data", "blog");
    const view = async ({ linearizable = false } = {}) => (linearizable ? teams.scope.view : before);
    const context = contextOf(teams, DEPLOYER, { cluster: { view } });
    assert.match(
      await refusalOf(() => change(context, ["createService", { spec: mounting("shop_data") }])),
      /shop_data/,
    );
  });
});
