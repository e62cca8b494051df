import assert from "node:assert/strict";
import { CreelError, type ErrorCode } from "@creel/shared";
import { type DeepPartial, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type RegistryAuth,
  RegistryOptions,
  ResolveReply,
  type ResolveRequest,
} from "@creel/shared/gen/engine/v1/engine.ts";
import { type PinOptions, pinImage } from "../src/images/service-image.ts";
import type { ClusterBackend, EngineBackend, NodeImage } from "../src/mod.ts";

const digest = (letter: string) => `sha256:${letter.repeat(64)}`;
/** Later letters are newer images. */
const image = (letter: string, more: DeepPartial<ResolveReply> = {}) =>
  ResolveReply.fromPartial({
    digest: digest(letter),
    createdNanos: `${1_700_000_000 + letter.charCodeAt(0)}000000000`,
    ...more,
  });
const specOf = (ref: string, more: DeepPartial<ServiceSpec> = {}) =>
  ServiceSpec.fromPartial({
    name: "web",
    ...more,
    task: { ...more.task, container: { image: ref, ...more.task?.container } },
  });

/** Nodes with images of one name, and its registry; `lookups` has the credentials of each request to the registry. */
class Cluster {
  readonly found: NodeImage[] = [];
  /** The images that the registry has; the last one has the tag. */
  registry: ResolveReply[] = [];
  registryError: ErrorCode = "registry_unavailable";
  /** Whether the registry answers only the HEAD requests, as it does at its rate limit. */
  isRateLimited = false;
  silent: string[] = [];
  readonly lookups: (RegistryAuth | undefined)[] = [];

  has(node: string, letter: string, since: number, more: Partial<NodeImage> = {}) {
    this.found.push({
      node,
      image: image(letter),
      since,
      tagged: true,
      pulled: false,
      onWorker: false,
      ...more,
    });
  }

  async pin(named: string | ServiceSpec, options: Partial<PinOptions> = {}) {
    const spec = typeof named === "string" ? specOf(named) : named;
    const services = options.existing
      ? [Service.fromPartial({ spec: options.existing, meta: { updatedAt: 15_000 } })]
      : [];
    const resolve = async ({ ref, auth, withConfig }: ResolveRequest) => {
      this.lookups.push(auth);
      if (withConfig && this.isRateLimited) throw new CreelError("registry_rate_limited", { message: "429" });
      const found = this.registry.findLast((each) => !ref.includes("@") || ref.endsWith(each.digest));
      if (!found) throw new CreelError(this.registryError, { message: "no route" });
      return found;
    };
    const context = {
      engine: { images: { resolve } } as unknown as EngineBackend,
      cluster: {
        local: () => ({ isManager: true }),
        view: async () => ({ services: () => services }),
        findImages: async () => ({ found: this.found, silent: this.silent }),
      } as unknown as ClusterBackend,
      registry: () => RegistryOptions.fromPartial({}),
    };
    const defaults = { auth: undefined, existing: undefined, resolve: "changed", lookup: undefined } as const;
    const result = await pinImage(context, spec, { ...defaults, ...options });
    return { image: spec.task!.container!.image, spec, ...result };
  }

  /** The letter of the image that the name means. */
  async means(ref: string, options: Partial<PinOptions> = {}) {
    return (await this.pin(ref, options)).image.at(-1);
  }
}

describe("a service's image", () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
  });

  it("without a registry in its name is the one that a manager has tagged last; no registry is asked", async () => {
    cluster.has("node1", "b", 10);
    cluster.has("node2", "a", 20);
    const { image: pinned, source, warnings } = await cluster.pin("app");
    assert.deepEqual([pinned, warnings, cluster.lookups], [`app@${digest("a")}`, [], []]);
    assert.equal(source, "image app:latest is sha256:aaaaaaaaaaaa from node2");
  });

  it("is the newer of the registry's image and an unpushed build, and the other one is named", async () => {
    const auth = { username: "me", password: "pw", identityToken: "", registryToken: "", serverAddress: "" };
    cluster.has("node2", "b", 10);
    cluster.registry = [image("c")];
    const newer = await cluster.pin("host:5000/app", { auth });
    assert.deepEqual([newer.image, cluster.lookups], [`host:5000/app@${digest("c")}`, [auth]]);
    assert.match(newer.source!, /from the registry host:5000$/);
    assert.match(newer.warnings[0]!, /not used: sha256:b{12} on node2/);
    assert.equal(
      await cluster.means("team/app", { auth }),
      "c",
      "on Docker Hub too, for a user who is logged in",
    );
    assert.equal(await cluster.means("team/app"), "b");
    cluster.registry = [image("a")];
    const older = await cluster.pin("host:5000/app");
    assert.equal(older.image, `host:5000/app@${digest("b")}`);
    assert.match(older.warnings[0]!, /its registry has an older one/);
    cluster.registry = [image("a", { createdNanos: "0" })];
    assert.equal(await cluster.means("host:5000/app"), "a", "a reproducible build has no creation time");
    cluster.registry = [image("c")];
    cluster.has("node3", "c", 5, { tagged: false, pulled: true });
    assert.equal(await cluster.means("host:5000/app"), "b", "it was tagged after the registry's had run");
  });

  it("follows a registry whose tag was set back", async () => {
    cluster.has("node1", "b", 10, { pulled: true });
    cluster.registry = [image("b"), image("a")];
    assert.equal(await cluster.means("host:5000/app"), "a");
    cluster.found[0]!.tagged = false;
    assert.equal(await cluster.means("host:5000/app"), "a");
  });

  it("is a worker's only if no manager and no registry has the tag", async () => {
    cluster.has("node4", "c", 30, { onWorker: true });
    assert.equal(await cluster.means("app:1"), "c");
    cluster.registry = [image("a")];
    assert.equal(await cluster.means("app:1"), "a");
    cluster.has("node1", "b", 10);
    const { image: pinned, warnings } = await cluster.pin("app:1");
    assert.equal(pinned.at(-1), "b");
    assert.match(warnings[0]!, /not used: sha256:c{12} on worker node4/);
  });

  it("stays what tasks have run when the node that has built it is gone, until the tag is set again", async () => {
    const existing = specOf(`app:1@${digest("b")}`);
    cluster.has("node1", "a", 10);
    cluster.has("node4", "b", 20, { onWorker: true, tagged: false, pulled: true });
    assert.equal(await cluster.means("app:1", { existing }), "b");
    cluster.found[0]!.since = 30;
    assert.equal(await cluster.means("app:1", { existing }), "a");
  });

  it("that is a digest or an id does not change", async () => {
    for (const ref of [`app:1@${digest("a")}`, digest("a"), "a".repeat(64)]) {
      const { image: pinned, warnings } = await cluster.pin(ref);
      assert.deepEqual([pinned, warnings], [ref, []]);
    }
  });

  it("keeps the service's digest for the same tag if the registry is unreachable, and says so", async () => {
    const current = `app:1@${digest("d")}`;
    const existing = specOf(current);
    for (const more of [{}, { resolve: "client", lookup: { byTag: true, result: undefined } }] as const) {
      const same = await cluster.pin("app:1", { existing, ...more });
      assert.equal(same.image, current);
      assert.match(same.warnings[0]!, /^image app:1 stays sha256:d{64}/);
    }
    const other = await cluster.pin("app:2", { existing });
    assert.equal(other.image, "app:2");
    assert.match(
      other.warnings[0]!,
      /^image app:2 could not be accessed on a registry to record\nits digest\./,
    );
    assert.match(other.warnings[0]!, /no node has app:2/);
  });

  it("is not the registry's while its volumes are unknown, unless a node has it", async () => {
    const index = image("b", { mediaType: "application/vnd.oci.image.index.v1+json" });
    const existing = specOf(`host:5000/app@${digest("a")}`);
    cluster.registry = [index];
    cluster.isRateLimited = true;
    assert.equal(await cluster.means("host:5000/app", { existing }), "a");
    cluster.has("node1", "a", 10, { pulled: true });
    assert.match((await cluster.pin("host:5000/app")).warnings.join(), /could not check its registry.*429/);
    cluster.has("node2", "b", 20, { pulled: true, tagged: false });
    assert.equal(await cluster.means("host:5000/app", { existing }), "b");
  });

  for (const [title, ref, silent] of [
    ["the manager that has built it is silent", "app:1", ["node2"]],
    ["its registry is down", "host:5000/app:1", []],
  ] as const)
    it(`does not go back to a node's older image while ${title}, but takes a new build`, async () => {
      const existing = specOf(`${ref}@${digest("b")}`);
      cluster.silent = [...silent];
      cluster.has("node1", "a", 10);
      assert.equal(await cluster.means(ref, { existing }), "b");
      cluster.has("node1", "c", 20);
      assert.equal(await cluster.means(ref, { existing }), "c");
    });

  it("is not resolved if the user does not want that, or the request leaves it as it is", async () => {
    cluster.has("node1", "a", 10);
    const pinned = specOf(`app:1@${digest("d")}`);
    for (const options of [
      { resolve: "never", existing: pinned },
      { resolve: "client", existing: pinned },
      { existing: specOf("app:1") },
    ] as const) {
      const { image: ref, warnings } = await cluster.pin("app:1", options);
      assert.deepEqual([ref, warnings], ["app:1", []]);
    }
  });

  it("is resolved again by a forced update, unless the user has named the digest", async () => {
    cluster.has("node1", "b", 10);
    const current = `app:1@${digest("a")}`;
    const force = (more: DeepPartial<ServiceSpec>) =>
      cluster.pin(specOf(current, { labels: more.labels, task: { forceUpdate: 1 } }), {
        existing: specOf(current, more),
        resolve: "client",
      });
    assert.equal((await force({ imageByTag: true })).image, `app:1@${digest("b")}`);
    assert.equal(
      (await force({ labels: { "com.docker.stack.image": "app:1" } })).image,
      `app:1@${digest("b")}`,
    );
    const kept = await force({ imageByTag: true, rolledBackFrom: `app:1@${digest("b")}` });
    assert.equal(kept.image, current);
    assert.match(
      kept.warnings[0]!,
      /points to one that was rolled back: to deploy that one, use --image app:1/,
    );
    assert.equal(kept.spec.rolledBackFrom, `app:1@${digest("b")}`);
    const mended = await force({ imageByTag: true, rolledBackFrom: `app:1@${digest("c")}` });
    assert.equal(mended.image, `app:1@${digest("b")}`);
    const named = await force({});
    assert.equal(named.image, current);
    assert.match(named.warnings[0]!, /keeps its pinned digest/);
  });

  it("keeps the service to its platforms, and its unnamed volumes are warned of once", async () => {
    const platforms = [{ os: "linux", architecture: "arm64" }];
    cluster.has("node1", "a", 10, { image: image("a", { platforms, volumes: ["/data/", "/cache"] }) });
    const mounts = [{ type: "volume", source: "data", target: "/data" }];
    const first = await cluster.pin(specOf("db:1", { task: { container: { mounts } } }));
    assert.deepEqual(first.spec.task!.placement!.imagePlatforms, platforms);
    const scaled = await cluster.pin(specOf(first.image, { task: { container: { mounts } } }), {
      existing: first.spec,
    });
    assert.deepEqual(scaled.spec.task, first.spec.task);
    assert.deepEqual(
      first.warnings.map((text) => /keeps data in (\S+),/.exec(text)?.[1]),
      ["/cache"],
    );
    const second = await cluster.pin(specOf("db:2", { task: { container: { mounts } } }), {
      existing: first.spec,
    });
    assert.deepEqual(second.warnings, []);
  });
});
