import assert from "node:assert/strict";
import { RunStepRequest } from "@creel/shared/gen/engine/v1/build.ts";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { GATEWAY_BRIDGE } from "@creel/shared/owners";
import type { LimitedUser } from "../../src/roles/scope.ts";
import { contextOf, DEPLOYER, refusalOf, VIEWER } from "./backend.ts";
import { TwoTeams } from "./cluster.ts";

const BLOGGER: LimitedUser = { name: "blogger", role: "deployer", stacks: ["blog"] };
const IMAGES = [
  { id: `sha256:${"a".repeat(64)}`, repoTags: ["nginx:1", "shop_app:1"] },
  { id: `sha256:${"b".repeat(32)}${"d".repeat(32)}`, repoTags: ["blog_app:1"] },
  { id: `sha256:${"c".repeat(64)}`, repoTags: [] },
];
const [OWN_ID, OTHER_ID, UNTAGGED_ID] = IMAGES.map(({ id }) => id);
const STREAMS = ["save", "push", "pull", "run", "fetchUrl", "logs"];

/** A user's access to a node. `received` lists the calls that have reached it, other than lookups. */
function nodeFor(user: LimitedUser, answers: Record<string, (request: never) => unknown> = {}) {
  const received: [method: string, request: Record<string, unknown>][] = [];
  const known: typeof answers = {
    inspect: async ({ ref }) =>
      IMAGES.find(({ id, repoTags }) => id.includes(ref) || repoTags.includes(ref)) ?? assert.fail(ref),
    ...answers,
  };
  const recording = (method: string) => (request: Record<string, unknown>) => {
    received.push([method, request]);
    return STREAMS.includes(method) ? [] : { ref: UNTAGGED_ID };
  };
  const part = new Proxy({}, { get: (_, method: string) => known[method] ?? recording(method) });
  const parts = { images: part, builds: part, containers: part, volumes: part, networks: part };
  const { engine } = contextOf(new TwoTeams(), user, { engine: parts });
  const call = (name: string, request: object = {}): Promise<unknown> => {
    const [part = "", method = ""] = name.split(".");
    return Reflect.get(Reflect.get(engine, part), method)(request);
  };
  return {
    received,
    call,
    refusal: (name: string, request?: object) => refusalOf(() => call(name, request)),
  };
}

const step = (spec: object, more: object = {}) => RunStepRequest.fromPartial({ spec, ...more });

describe("on a node's engine", () => {
  const ROWS: [call: string, request: object, refusal?: RegExp][] = [
    ["images.getManifest", { ref: "nginx:1" }],
    ["images.getManifest", { ref: OWN_ID }],
    ["images.getManifest", { ref: "blog_app:1" }, /of the stack blog/],
    ["images.getManifest", { ref: OTHER_ID }, /by its id/],
    ["images.getManifest", { ref: "bbb" }, /by its id/],
    ["images.getManifest", { ref: UNTAGGED_ID }, /by its id/],
    ["images.save", { refs: ["shop_app:1"] }],
    ["images.save", { refs: ["shop_app:1", "blog_app:1"] }, /blog_app/],
    ["images.tag", { source: "nginx:1", target: "shop_app:2" }],
    ["images.tag", { source: "blog_app:1", target: "shop_app:2" }, /use the image blog_app/],
    ["images.tag", { source: "shop_app:1", target: "nginx:1" }, /change the image nginx/],
    ["images.remove", { ref: "shop_app:1" }],
    ["images.remove", { ref: "nginx:1" }, /change the image nginx/],
    ["images.push", { ref: "shop_app:1" }],
    ["images.push", { ref: "blog_app:1" }, /change the image blog_app/],
    ["images.pull", { ref: "nginx:1", cacheKey: "base" }],
    ["images.pull", { ref: "nginx:1", cacheKey: "" }, /change the image nginx/],
    ["images.prune", {}, /prune/],
    ["builds.createImage", { names: ["shop_app:2"] }],
    ["builds.createImage", { names: ["shop_app:2", "blog_app:1"] }, /blog_app/],
    ["builds.fetchUrl", { checksum: "sha256:1" }],
    ["builds.fetchUrl", { checksum: "" }, /without --checksum/],
    ["builds.fetchGit", {}, /clone a repository/],
    ["containers.create", {}, /create/],
    ["containers.logs", {}, /logs/],
    ["volumes.remove", {}, /remove/],
    ["execs.create", {}, /create/],
  ];
  for (const [name, request, refusal] of ROWS)
    it(`a deployer ${refusal ? "may not" : "may"} call ${name} with ${JSON.stringify(request).slice(0, 60)}`, async () => {
      const node = nodeFor(DEPLOYER);
      assert.match(await node.refusal(name, request), refusal ?? /^$/);
      assert.equal(node.received.length, refusal ? 0 : 1);
    });

  it("a viewer may read logs and list images, but neither read nor build one", async () => {
    const node = nodeFor(VIEWER);
    for (const name of ["containers.logs", "images.list"]) assert.equal(await node.refusal(name), "");
    for (const name of ["images.save", "images.inspect", "builds.begin"])
      assert.match(await node.refusal(name, { ref: "nginx:1", refs: [] }), /do this with a node's/);
  });

  it("a deployer may use an untagged image that they have just built", async () => {
    const node = nodeFor(DEPLOYER);
    await node.call("builds.createImage", { names: [] });
    assert.equal(await node.refusal("images.inspect", { ref: UNTAGGED_ID }), "");
  });

  it("nobody sees the values of options, variables and commands", async () => {
    const options = { password: "hunter2" };
    const [env, test, mounts] = [["A=hunter2"], ["hunter2"], [{ volumeOptions: options }]];
    const [labels, networks] = [{ "creel.backup.dump": "hunter2", team: "a" }, [{ driverOptions: options }]];
    const container = Container.fromPartial({
      ...{ name: "db", path: "hunter2", args: test, mounts, networks, mergedEnv: env, mergedLabels: labels },
      mergedHealthcheck: { test },
      state: { error: "hunter2", healthLog: [{ output: "hunter2" }] },
      spec: { env, cmd: test, mounts, networks, labels, log: { driver: "local", options } },
    });
    const objects = { containers: container, volumes: { options, status: options }, networks: { options } };
    for (const [part, object] of Object.entries(objects)) {
      const node = nodeFor(DEPLOYER, { inspect: () => object, list: () => ({ [part]: [object] }) });
      for (const method of ["inspect", "list"]) {
        const shown = JSON.stringify(await node.call(`${part}.${method}`));
        assert.doesNotMatch(shown, /hunter2/);
        assert.match(shown, /"password":"<hidden>"/);
      }
    }
    assert.partialDeepStrictEqual(
      await nodeFor(VIEWER, { inspect: () => container }).call("containers.inspect"),
      {
        ...{ name: "db", mergedEnv: ["A=<hidden>"], mergedHealthcheck: { test: ["<hidden>"] } },
        ...{ state: { error: "<hidden>" }, spec: { labels: { team: "a" }, log: { driver: "local" } } },
      },
    );
  });
});

describe("a deployer's build", () => {
  async function sent(user: LimitedUser, name: string, request: object): Promise<Record<string, unknown>> {
    const node = nodeFor(user);
    assert.equal(await node.refusal(name, request), "");
    return node.received[0]?.[1] ?? assert.fail();
  }

  const withKey: Record<string, (key: string) => object> = {
    "images.pull": (cacheKey) => ({ cacheKey }),
    "builds.openSession": (sharedKey) => ({ sharedKey }),
    "builds.findStep": (key) => ({ key }),
    "builds.writeFiles": (key) => ({ record: { key } }),
    "builds.rebase": (key) => ({ record: { key } }),
    "builds.importStep": (key) => ({ record: { key } }),
    "builds.run": (key) => step({}, { record: { key } }),
    "builds.run with a cache's id": (id) => step({}, { mounts: [{ type: "cache", id, target: "/a" }] }),
    "builds.run with a cache's target": (target) => step({}, { mounts: [{ type: "cache", target }] }),
  };
  for (const [title, requestOf] of Object.entries(withKey))
    it(`shares a cache only within their stacks, in ${title}`, async () => {
      const keyOf = async (user: LimitedUser, key: string) =>
        /[\da-f]{64}/.exec(JSON.stringify(await sent(user, title.split(" ")[0] ?? "", requestOf(key))))?.[0];
      const key = await keyOf(DEPLOYER, "a");
      assert.equal(await keyOf({ ...DEPLOYER, name: "colleague" }, "a"), key);
      assert.notEqual(await keyOf(DEPLOYER, "b"), key);
      assert.notEqual(await keyOf(BLOGGER, "a"), key);
    });

  it("keeps an empty key, which means no cache, and the ids of its secrets", async () => {
    const request = step({}, { record: { key: "" }, mounts: [{ type: "secret", id: "token" }] });
    const { record, mounts } = await sent(DEPLOYER, "builds.run", request);
    assert.deepEqual([record, mounts], [request.record, request.mounts]);
  });

  it("runs on the isolated network, or on none", async () => {
    const usual = {
      cmd: ["make"],
      env: ["A=1"],
      workingDir: "/",
      hostname: "a",
      extraHosts: ["a:10.0.0.1"],
      shmSize: 1,
    };
    const request = step({ ...usual, resources: { memory: 1, oomScoreAdj: 1 } });
    assert.partialDeepStrictEqual(await sent(DEPLOYER, "builds.run", request), {
      spec: { ...usual, networks: [{ network: GATEWAY_BRIDGE, defaultRoute: true }] },
    });
    const offline = step({ networkMode: "none" });
    assert.deepEqual((await sent(DEPLOYER, "builds.run", offline)).spec, offline.spec);
  });

  it("gets no other network, and no privileges", async () => {
    const specs = [
      { networkMode: "host" },
      { networks: [{ network: "blog_net" }] },
      { security: { privileged: true } },
      { resources: { oomScoreAdj: -1 } },
      { mounts: [{ type: "bind", source: "/" }] },
    ];
    for (const spec of specs)
      assert.match(await nodeFor(DEPLOYER).refusal("builds.run", step(spec)), /give a build/);
    assert.equal(contextOf(new TwoTeams(), DEPLOYER).allowInsecureBuilds, false);
  });
});

describe("an archive that a deployer loads", () => {
  function loading(...refs: string[]) {
    const done = { $case: "done", value: { ids: refs.map((_, i) => `id${i}`), refs } };
    return nodeFor(DEPLOYER, { loadUnnamed: () => [{ kind: { $case: "line", value: {} } }, { kind: done }] });
  }

  it("gets its names, but no digest that it claims", async () => {
    const node = loading("shop_app:2", "", `nginx@${OWN_ID}`);
    const events = JSON.stringify(await Array.fromAsync(node.call("images.load") as never));
    assert.deepEqual(node.received, [["tag", { source: "id0", target: "shop_app:2" }]]);
    assert.match(events, /Loaded image: shop_app:2.*Loaded image ID: id1.*"done"/);
  });

  it("gets none of its names if one is not theirs", async () => {
    const node = loading("shop_app:2", "blog_app:1");
    assert.match(await node.refusal("images.load"), /blog_app/);
    assert.deepEqual(node.received, []);
  });
});
