// The table "Ownership" of docs/reference/permissions.md.
import assert from "node:assert/strict";
import { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Ownership, ServiceLimits } from "@creel/shared/gen/cluster/v1/users.ts";
import { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { OWNERSHIPS, SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import {
  driverDigest,
  isInOtherDomain,
  matchesStack,
  type OwnedKind,
  Owners,
  onlyReads,
} from "@creel/shared/owners";
import { override } from "../../src/backend/override.ts";
import { named, spec, TwoTeams } from "./cluster.ts";

describe("the owner", () => {
  let teams: TwoTeams;
  beforeEach(() => {
    teams = new TwoTeams();
  });
  const record = (id: string, stack: string, presumed = false): void =>
    teams.write(OWNERSHIPS.put(Ownership.fromPartial({ id, stack, presumed })));
  /** With `?` if it may still change. */
  function ownerOf(kind: OwnedKind, key: string): string | undefined {
    const owner = teams.scope.owners.get(kind, key);
    return owner && `${owner.stack}${owner.presumed ? "?" : ""}`;
  }
  const unlabelled = (name: string) => ({ name, labels: {} });

  describe("of an object that an admin has created outside a stack", () => {
    const USES = {
      secret: (id: string) => ({ container: { secrets: [{ id: "shop_key" }, { id }] } }),
      config: (id: string) => ({ container: { configs: [{ id }] } }),
      network: (target: string) => ({ container: {}, networks: [{ target: "shop_net" }, { target }] }),
    };
    for (const kind of ["secret", "config", "network"] as const)
      it(`follows the name of a ${kind}, and is permanent once that stack uses it`, () => {
        for (const name of ["shop_a", "shop_b"])
          if (kind === "network") teams.network(unlabelled(name));
          else teams.file(kind, unlabelled(name));
        teams.service(spec("blog_app", {}, { task: USES[kind]("shop_a") }));
        teams.service(spec("shop_app", {}, { task: USES[kind]("shop_b") }));
        assert.equal(ownerOf(kind, "shop_a"), "shop?");
        teams.service(spec("shop_app", {}, { task: USES[kind]("shop_a") }));
        assert.equal(ownerOf(kind, "shop_a"), "shop");
      });

    it("is permanent at once for a service, unless no stack has such a name", () => {
      for (const name of ["shop_a", "wiki_a"]) teams.service({ ...spec(name), labels: {} });
      assert.deepEqual([ownerOf("service", "shop_a"), ownerOf("service", "wiki_a")], ["shop", "?"]);
    });

    it("is the one in a permanent record, and nobody if objects of that name have different owners", () => {
      const owns = () => teams.scope.owns(unlabelled("shop_a"));
      teams.file("secret", unlabelled("shop_a"));
      teams.file("config", unlabelled("shop_a"));
      teams.network(unlabelled("shop_a"));
      record("config/shop_a", "blog", true);
      assert.equal(owns(), true);
      record("config/shop_a", "blog");
      assert.equal(owns(), false);
    });

    it("is recorded again when it becomes permanent", () => {
      teams.service({ ...spec("shop_a"), labels: {} });
      record("service/shop_a", "shop", true);
      assert.deepEqual(
        teams.scope.owners.unrecorded().map(({ id }) => id),
        ["service/shop_a"],
      );
    });
  });

  it("of a labelled object is the stack in the label, whatever its name", () => {
    const { owners } = teams.scope;
    assert.deepEqual(
      [owners.stackOf({ ...named("blog_a"), name: "shop_a" }), owners.stackOf(undefined)],
      ["blog", undefined],
    );
  });

  describe("of a volume", () => {
    const mounts = (...sources: string[]) => ({
      mounts: sources.map((source) => ({ type: "volume", source })),
    });

    it("stays the recorded one when a stack with a longer name appears", () => {
      record("volume/shop_eu_data", "shop");
      teams.volumes({ shop_eu_data: "shop_eu" });
      assert.equal(ownerOf("volume", "shop_eu_data"), "shop");
    });

    it("is no stack if a service outside the stacks was the first to mount it", () => {
      teams.service({ ...spec("monitor", mounts("shop_data")), labels: {} });
      assert.equal(ownerOf("volume", "shop_data"), "?");
    });

    it("is the stack of the oldest service that mounts it, if the name fits", () => {
      for (const [name, time] of Object.entries({ shop_a: 20, blog_a: 25, blog_b: 30 }))
        teams.apply("putService", { service: { id: name, spec: spec(name, mounts("shop_data")) } }, time);
      const { view } = teams.scope;
      for (const services of [view.services(), view.services().toReversed()])
        assert.equal(
          new Owners(override(view, { services: () => services })).stackOfVolume("shop_data"),
          "shop",
        );
    });

    it("is not recorded for a template, a host path or a name without a stack", () => {
      const all = [...mounts("data", "shop_{{.Task.Slot}}").mounts, { type: "bind", source: "/srv/shop_a" }];
      teams.service(spec("shop_a", { mounts: all }));
      assert.deepEqual(teams.scope.owners.list(), []);
    });
  });

  describe("of a container name", () => {
    const labels = { "creel.container-name": "db" };

    it("is the stack that uses it first, even a deployer's", () => {
      teams.write(SERVICE_LIMITS.put(ServiceLimits.fromPartial({ id: "shop_db" })));
      teams.service(spec("shop_db", {}, { labels }));
      teams.service({ ...spec("db"), labels: {} });
      assert.equal(ownerOf("container-name", "db"), "shop");
    });

    it("stays while that stack uses it, although an admin has given it to another too", () => {
      record("container-name/db", "shop");
      for (const name of ["blog_db", "shop_db"]) teams.service(spec(name, {}, { labels }));
      assert.equal(ownerOf("container-name", "db"), "shop");
    });
  });

  it("of an image or container name is listed once, also while nothing uses it", () => {
    for (const id of ["image/shop/api", "image/shop_app", "volume/shop_gone"]) record(id, "shop");
    teams.service(spec("shop_app", { image: "shop_app" }));
    const listed = teams.scope.owners.listWithRetained().map(({ kind, name }) => `${kind} ${name}`);
    assert.deepEqual(listed, ["image shop_app", "image shop/api"]);
  });
});

describe("a stack's name", () => {
  it("is found in an image's lowercase name, which is private only without a registry", () => {
    const { names } = new TwoTeams({}, ["Wiki", "PR-*"]).scope.owners;
    const stacks = ["wiki_app", "pr-1_app", "registry.test/shop_app", "wikis_app"].map((name) =>
      names.ofImage(name),
    );
    assert.deepEqual(stacks, [
      { stack: "Wiki", isPrivate: true },
      { stack: "PR-1", isPrivate: true },
      { stack: "shop", isPrivate: false },
      undefined,
    ]);
  });

  it("gets its images although another stack's differs only in case", () =>
    assert.equal(new TwoTeams({}, ["Shop"]).scope.owners.names.ofImage("shop_app")?.stack, "shop"));

  it("stays reserved while the stack has only a volume's record", () => {
    const teams = new TwoTeams();
    teams.write(OWNERSHIPS.put(Ownership.fromPartial({ id: "volume/shop_eu_data", stack: "shop_eu" })));
    assert.equal(teams.scope.ownsName("shop_eu_db"), false);
  });

  it("matches a pattern only up to the next separator", () => {
    assert.deepEqual(
      ["a_pr-1", "a_pr-1_b"].map((stack) => matchesStack("a_pr-*", stack)),
      [true, false],
    );
    const { names } = new TwoTeams({}, ["pr-*"]).scope.owners;
    assert.deepEqual(
      ["pr-1", "wiki"].map((stack) => names.hasDeployer(stack)),
      [true, false],
    );
  });

  it("reserves its DNS domain, in any case", () => {
    const names = ["db.SHOP.stack.", "db.blog.stack", "db.myshop.stack", "db.example"];
    assert.deepEqual(
      names.map((name) => isInOtherDomain(name, "Shop")),
      [false, true, true, false],
    );
    assert.equal(isInOtherDomain("db.shop.stack", undefined), true);
  });
});

describe("a volume's driver options", () => {
  const options = { type: "nfs", device: ":/shop", o: "addr=nas" };
  const mount = (more: object = {}) =>
    Mount.fromPartial({ type: "volume", source: "shop_nfs", volumeOptions: options, ...more });

  it("count as an admin's if a node has that volume with the same ones, in any order", () => {
    const teams = new TwoTeams();
    const volumeFacts = { drivers: { shop_nfs: driverDigest("local", options) } };
    for (const [id, description] of Object.entries({ n1: {}, n2: { volumeFacts } }))
      teams.apply("putNode", { node: Node.fromPartial({ id, spec: {}, description }) });
    const reordered = { volumeOptions: { o: options.o, type: options.type, device: options.device } };
    const mounts = [reordered, { volumeDriver: "nas" }, { source: "shop_other" }].map(mount);
    assert.deepEqual(
      mounts.map((each) => teams.scope.owners.isDeclared(each)),
      [true, false, false],
    );
  });

  it("cannot be borrowed from a service's mount of another volume", () => {
    const teams = new TwoTeams();
    teams.service(spec("blog_db", { mounts: [mount({ source: "blog_nfs" }), mount({ type: "bind" })] }));
    assert.equal(teams.scope.owners.isDeclared(mount()), false);
  });
});

describe("a read-only mount", () => {
  it("counts as a write if files are uploaded into it", () => {
    const { container } = spec("shop_a", { sent: { files: [{ target: "/a" }, { target: "/b" }] } }).task;
    const mounts = ["/a", "/c"].map((target) => Mount.fromPartial({ target, readOnly: true }));
    assert.deepEqual(
      mounts.map((mount) => onlyReads(container, mount)),
      [false, true],
    );
  });
});
