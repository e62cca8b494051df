import assert from "node:assert/strict";
import { NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Grants, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { write } from "@creel/shared/kind";
import { OWNERSHIPS, SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { DIRECTORY_ID, USERS } from "@creel/shared/kinds/users";
import { Owners } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import { checkStackCase, checkVolumeOwners, imageWarnings } from "../../src/features/base/users/checks.ts";
import { checkNewStacks, revokeImageClaims } from "../../src/features/base/users/names.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aSecret, aServiceSpec, aTaskSpec, putNetwork, putSecret } from "../support/specs.ts";

const MINUTE = 60_000;

describe("ownership records", () => {
  let sim: Sim;
  beforeEach(() => {
    sim = new Sim();
    sim.nodes("n1");
  });

  const deployers = (...stacks: string[]) => {
    const users = stacks.map((stack) => ({ name: stack, role: "deployer", stacks: [stack] }));
    sim.apply(write([USERS.put(UserDirectory.fromPartial({ id: DIRECTORY_ID, users }))]));
    sim.settle();
  };
  interface Parts {
    image?: string;
    declared?: string[];
    external?: string[];
    replicas?: number;
    containerName?: string;
  }
  const specOf = (stack: string, name: string, parts: Parts) => {
    const { image = "base", declared = [], external = [], replicas = 1, containerName } = parts;
    const labels = { [STACK_LABEL]: stack };
    const mounts = [...declared, ...external].map((source) => ({
      type: "volume",
      source,
      target: `/${source}`,
      volumeLabels: declared.includes(source) ? labels : {},
    }));
    return aServiceSpec(name, replicas, {
      labels: { ...labels, ...(containerName && { "creel.container-name": containerName }) },
      task: aTaskSpec({ container: { image, mounts } }),
    });
  };
  const service = (stack: string, name: string, parts: Parts) => {
    sim.service(name, specOf(stack, name, parts));
    sim.run(5_000);
  };
  const remove = (name: string) => {
    sim.apply({ kind: { $case: "removeService", value: name } });
    sim.run(1_000);
  };
  const byDeployer = (id: string) =>
    sim.apply(write([SERVICE_LIMITS.put({ id, meta: undefined, volumes: {}, onlyRead: [] })]));
  const records = () =>
    Object.fromEntries(
      sim.view
        .of(OWNERSHIPS)
        .list()
        .map(({ id, stack, presumed }) => [id, `${stack}${presumed ? "?" : ""}`]),
    );

  it("are backfilled for an earlier release's objects, preserving the inferred owners", () => {
    service("shop", "shop_web", {
      image: "shop_web:1",
      declared: ["shop_eu_cache"],
      external: ["shop_old", "pg_data"],
    });
    service("shop", "shop_api", { image: "registry.example/team/shop-api:1" });
    service("shop_eu", "shop_eu_db", { declared: ["shop_eu_data"], containerName: "db" });
    service("nginx", "nginx_web", { image: "nginx:1" });
    service("blog", "blog_web", { image: "nginx:1", external: ["shop_taken"], containerName: "db" });
    service("blog", "blog_idle", { image: "registry.example/team/shop-api:1", replicas: 0 });
    sim.apply(putSecret(aSecret("key", "shop_key")));
    const { description, status } = sim.view.node("n1")!;
    const volumes = [...description!.volumes, "shop_us_data", "shop_loose"];
    const volumeFacts = { stacks: { shop_us_data: "shop_us" } };
    sim.setNode("n1", status, NodeDescription.fromPartial({ ...description, volumes, volumeFacts }));
    sim.settle();
    assert.deepEqual(records(), {}, "a cluster without users needs none");
    const judged = new Owners(sim.view, ["shop", "nginx"]).list();

    deployers("shop", "nginx");
    assert.deepEqual(records(), {
      "container-name/db": "shop_eu",
      "image/registry.example/team/shop-api": "shop?",
      "image/shop_web": "shop",
      "secret/key": "shop?",
      "volume/pg_data": "",
      "volume/shop_eu_cache": "shop",
      "volume/shop_eu_data": "shop_eu",
      "volume/shop_loose": "shop?",
      "volume/shop_old": "shop",
      "volume/shop_taken": "",
      "volume/shop_us_data": "shop_us",
    });
    assert.deepEqual(new Owners(sim.view).list(), judged);
    assert.deepEqual(sim.refusals, []);
  });

  it("deny stacks whose names differ only in case a shared network and access by deployers", () => {
    for (const name of ["shared", "own"]) sim.apply(putNetwork(aNetwork(name, name)));
    const on = (stack: string, target: string) =>
      aServiceSpec(`${stack}_db`, 0, {
        labels: { [STACK_LABEL]: stack },
        task: aTaskSpec({ networks: [{ target }] }),
      });
    sim.service("shop_db", on("shop", "shared"));
    const twin = on("Shop", "shared");
    assert.throws(
      () => checkStackCase(twin, undefined, sim.view),
      /the stack shop is on the network shared too/,
    );
    checkStackCase(twin, twin, sim.view);
    checkStackCase(on("Shop", "own"), undefined, sim.view);
    checkStackCase(on("blog", "shared"), undefined, sim.view);

    deployers("pr-*");
    for (const stack of ["Shop", "PR-7", "Pr*", "SH*"])
      assert.throws(() => checkNewStacks(sim.view, { name: "new", stacks: [stack] }), /only in case/, stack);
    checkNewStacks(sim.view, { name: "new", stacks: ["shop", "pr-7", "Blog"] });
  });

  it("show other stacks who claimed a free image name, until an admin revokes the claim", () => {
    deployers("redis");
    const record = (name: string) =>
      OWNERSHIPS.put({ id: `image/${name}`, meta: undefined, stack: "redis", presumed: false });
    sim.apply(write([record("redis"), record("redis_db")]));
    const warnings = (stack: string, image: string) =>
      imageWarnings(specOf(stack, `${stack}_x`, { image }), undefined, sim.view);
    assert.match(`${warnings("blog", "redis:7")}`, /the deployer redis decides what is in it/);
    assert.deepEqual(
      [...warnings("redis", "redis:7"), ...warnings("blog", "redis_db"), ...warnings("blog", "nginx")],
      [],
    );
    const { grants, writes } = revokeImageClaims(
      sim.view,
      "redis",
      Grants.fromPartial({ images: ["redis", "other"] }),
    );
    assert.deepEqual(grants?.images, ["other"]);
    sim.apply(write(writes));
    assert.deepEqual(warnings("blog", "redis:7"), []);
  });

  it("reserve a volume for its stack while the stack is down, and are deleted with the volume", () => {
    deployers("shop");
    service("shop_eu", "shop_eu_db", { declared: ["shop_eu_data"] });
    remove("shop_eu_db");
    sim.run(20 * MINUTE, MINUTE);
    assert.equal(new Owners(sim.view).stackOfVolume("shop_eu_data"), "shop_eu");
    sim.setVolumes("n1", []);
    sim.settle();
    assert.deepEqual(records(), {});
  });

  it("deny a deployer's volume to a later stack with a longer name, but grant it a secret created for it", () => {
    deployers("shop");
    service("shop", "shop_web", { declared: ["shop_eu_data"] });
    sim.apply(putSecret(aSecret("key", "shop_eu_key")));
    sim.settle();
    assert.throws(
      () => checkVolumeOwners(specOf("shop_eu", "shop_eu_db", { declared: ["shop_eu_data"] }), sim.view),
      /the volume shop_eu_data belongs to the stack shop/,
    );
    checkVolumeOwners(specOf("shop_eu", "shop_eu_db", { external: ["shop_eu_data"] }), sim.view);
    service("shop_eu", "shop_eu_db", {});
    assert.deepEqual(records(), { "volume/shop_eu_data": "shop", "secret/key": "shop_eu?" });
  });

  it("grant a deployer neither an image that it merely runs nor another stack's former container name", () => {
    deployers("nginx");
    service("blog", "blog_vpn", { containerName: "vpn" });
    byDeployer("nginx_web");
    service("nginx", "nginx_web", { image: "nginx:1", containerName: "vpn" });
    remove("blog_vpn");
    assert.deepEqual(records(), { "container-name/vpn": "blog" });
    service("wiki", "wiki_vpn", { containerName: "vpn" });
    assert.deepEqual(records(), { "container-name/vpn": "wiki" });
  });

  it("retain a service's limits until it is created, and while it exists", () => {
    deployers("shop");
    const limited = () =>
      sim.view
        .of(SERVICE_LIMITS)
        .list()
        .map(({ id }) => id)
        .sort();
    byDeployer("shop_web");
    byDeployer("shop_never");
    sim.run(5 * MINUTE, MINUTE);
    service("shop", "shop_web", {});
    assert.deepEqual(limited(), ["shop_never", "shop_web"]);
    sim.run(10 * MINUTE, MINUTE);
    assert.deepEqual(limited(), ["shop_web"]);
    remove("shop_web");
    assert.deepEqual(limited(), []);
  });
});
