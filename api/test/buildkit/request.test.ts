import assert from "node:assert/strict";
import type { BuildRequest } from "@creel/builder";
import { Operation } from "@creel/shared/gen/moby/buildkit/v1/definition.ts";
import { fullName } from "@creel/shared/image-reference";
import { definitionOf, readDefinition } from "../../src/buildkit/definition.ts";
import { toBuildRequest } from "../../src/buildkit/frontend/request.ts";
import { toPruneRequests } from "../../src/buildkit/usage.ts";

const client = { session: "s", credentials: async () => undefined };
const read = (options: Record<string, string>) =>
  toBuildRequest(new Map(Object.entries(options)), new Map([["in", { kind: "empty" }]]), client);

describe("options of BuildKit's frontend", () => {
  it("find the context and the Dockerfile", () => {
    const session = (name: string, more = {}) => ({ kind: "session", name, ...more });
    const cases: [Record<string, string>, unknown, unknown][] = [
      [{}, session("context"), session("dockerfile")],
      [{ dockerfilekey: "other" }, session("context"), session("other")],
      [{ context: "https://h/x.git#v1" }, { kind: "url", url: "https://h/x.git#v1" }, undefined],
      [{ context: "https://h/x", dockerfilekey: "d" }, { kind: "url", url: "https://h/x" }, session("d")],
      [{ context: "http://buildkit-session/id1" }, { kind: "upload", id: "id1" }, undefined],
      [{ "local-sessionid:context": "x" }, session("context", { session: "x" }), session("dockerfile")],
    ];
    for (const [options, context, dockerfile] of cases) {
      const request = read(options);
      assert.deepEqual([request.context, request.dockerfile], [context, dockerfile]);
    }
  });

  it("name further contexts", () => {
    const { namedContexts } = read({
      "context:a": "docker-image://alpine",
      "context:b::linux/amd64": "local:dir",
      "local-sessionid:dir": "x",
      "context:c": "input:in",
      "context:d": "git@host:path.git",
      "context:e": "docker-image://scratch",
      "context:f": "https://h/archive.tar",
    });
    assert.deepEqual(Object.fromEntries(namedContexts), {
      a: { kind: "image", reference: "alpine" },
      b: { kind: "session", name: "dir", session: "x" },
      c: { kind: "empty" },
      d: { kind: "url", url: "git@host:path.git" },
      e: { kind: "empty" },
      f: { kind: "url", url: "https://h/archive.tar" },
    });
    assert.throws(() => read({ "context:x": "input:none" }), /did not send its input none/);
    assert.throws(() => read({ "context:x": "oci-layout://x" }), /OCI layouts cannot be used/);
    assert.throws(() => read({ "context:x": "dir" }), /invalid build context x: dir is not/);
  });

  it("configure the build", () => {
    const request = read({
      filename: "app.Dockerfile",
      target: "app",
      "build-arg:A": "1=2",
      "build-arg:E": "",
      "label:l": "v",
      platform: "linux/arm64",
      "no-cache": "a,b",
      "image-resolve-mode": "pull",
      "force-network-mode": "host",
      "add-hosts": 'Db=10.0.0.1,"v6=::1"',
      "shm-size": "1048576",
      ulimit: "nofile=10:20,core=-1",
      memory: "4096",
      memswap: "-1",
    });
    const expected: Partial<BuildRequest> = {
      filename: "app.Dockerfile",
      target: "app",
      buildArgs: { A: "1=2", E: "" },
      labels: { l: "v" },
      platform: "linux/arm64",
      noCache: ["a", "b"],
      pull: true,
    };
    for (const [name, value] of Object.entries(expected)) {
      assert.deepEqual(request[name as keyof BuildRequest], value, name);
    }
    const { network, extraHosts, shmSize, resources } = request.run;
    assert.deepEqual([network, extraHosts, shmSize], ["host", ["db:10.0.0.1", "v6:::1"], 1 << 20]);
    assert.deepEqual(resources.ulimits, [
      { name: "nofile", soft: 10, hard: 20 },
      { name: "core", soft: -1, hard: -1 },
    ]);
    assert.deepEqual([resources.memory, resources.memorySwap], [4096, -1]);
    assert.deepEqual([read({ "no-cache": "" }).noCache, read({}).noCache], [true, false]);
  });

  it("are refused with their name if they are invalid", () => {
    const cases: [Record<string, string>, RegExp][] = [
      [{ memory: "lots" }, /invalid memory lots: it must be a whole number/],
      [{ ulimit: "nofile" }, /invalid ulimit nofile/],
      [{ "add-hosts": "db" }, /invalid add-hosts db/],
      [{ "force-network-mode": "mine" }, /invalid force-network-mode mine/],
      [{ "attest:sbom": "" }, /without attestations/],
    ];
    for (const [options, message] of cases) assert.throws(() => read(options), message);
    read({ "attest:provenance": "disabled=true" });
  });
});

describe("definitions in LLB", () => {
  const operation = (fields: Parameters<typeof Operation.fromPartial>[0]) =>
    Buffer.from(Operation.encode(Operation.fromPartial(fields)).finish());

  it("stand for results of this server", () => {
    assert.deepEqual(readDefinition(definitionOf("abc")), { kind: "result", id: "abc" });
    assert.deepEqual(readDefinition({ operations: [], metadata: {} }), { kind: "empty" });
  });

  it("of other kinds are refused", () => {
    const [, end] = definitionOf("abc").operations;
    assert.throws(
      () => readDefinition({ operations: [end!], metadata: {} }),
      /Creel builds from Dockerfiles/,
    );
    const broken = [Buffer.from([0xff])];
    assert.throws(() => readDefinition({ operations: broken, metadata: {} }), /not valid LLB/);
    assert.throws(
      () =>
        readDefinition({ operations: [operation({ inputs: [{ digest: "x", index: 0 }] })], metadata: {} }),
      /Creel builds from Dockerfiles/,
    );
  });
});

describe("requests about the build cache", () => {
  const request = {
    filter: [],
    all: false,
    keepDuration: "0",
    reservedSpace: 0,
    maxUsedSpace: 0,
    minFreeSpace: 0,
  };

  it("have filters in containerd's syntax", () => {
    const [pruned, other] = toPruneRequests(
      {
        ...request,
        filter: ["type==regular,inuse,id~=3f"],
        keepDuration: "9000000000000000000",
      },
      5,
      0,
    );
    assert.deepEqual(pruned, {
      filter: {
        kinds: ["regular"],
        inUse: true,
        ids: ["3f"],
        unusedSinceSeconds: -9e9,
        descriptions: [],
        parents: [],
        shared: undefined,
      },
      all: false,
      keepBytes: 5,
    });
    assert.equal(other, undefined);
    assert.throws(() => toPruneRequests({ ...request, filter: ["type!=regular"] }, 0, 0), /invalid filter/);
  });
});

describe("names of images", () => {
  it("are completed with registry and tag", () => {
    const names = {
      busybox: "docker.io/library/busybox:latest",
      "me/app:1": "docker.io/me/app:1",
      "localhost/app": "localhost/app:latest",
      "host:5000/a/b": "host:5000/a/b:latest",
    };
    for (const [name, full] of Object.entries(names)) assert.equal(fullName(name), full);
  });
});
