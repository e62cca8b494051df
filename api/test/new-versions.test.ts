import { strict as assert } from "node:assert";
import type { IncomingMessage } from "node:http";
import type { ServiceBody } from "@creel/shared/api/service-spec";
import { Container, ContainerStats } from "@creel/shared/gen/engine/v1/container.ts";
import { Image } from "@creel/shared/gen/engine/v1/engine.ts";
import { Network } from "@creel/shared/gen/engine/v1/network.ts";
import { eventFormatOf } from "../src/http/event-format.ts";
import { stripVersion } from "../src/http/version.ts";
import { fromServiceBody } from "../src/map/service-spec.ts";
import { showSwap, withSwap } from "../src/map/service-swap.ts";
import type { EngineBackend } from "../src/mod.ts";
import { startApi, type TestApi } from "./support.ts";

describe("versions 1.52 and 1.53 of Docker's API", () => {
  const image = Image.fromPartial({
    ...{ id: "i", os: "linux", architecture: "amd64", createdNanos: "1", author: "Ann", containers: 1 },
    config: { cmd: ["sh"] },
  });
  const container = Container.fromPartial({
    id: "c",
    spec: {},
    state: { status: "exited", health: "unhealthy", healthFailingStreak: 3 },
    endpoints: [{ networkName: "bridge", id: "e", address: "172.17.0.2" }],
  });
  const network = Network.fromPartial({
    ...{ id: "n", name: "n", driver: "bridge", subnet: "10.1.0.0/24", gateway: "10.1.0.1" },
    ...{ ipRange: "10.1.0.128/25", ipv6: true, subnet6: "fd00::/56", gateway6: "fd00::1" },
    endpoints: [{ id: "e", address: "10.1.0.130", address6: "fd00::2" }],
  });
  const engine = {
    engine: { info: async () => ({ storageDriver: "overlay2", osType: "linux", architecture: "x86_64" }) },
    images: {
      inspect: async () => image,
      list: async () => ({ images: [image], diskSize: 9, reclaimableSize: 2 }),
    },
    containers: {
      inspect: async () => container,
      list: async () => ({ containers: [container] }),
      size: async () => ({ own: 5, rootFs: 14 }),
      stats: async () => ContainerStats.fromPartial({ id: "c" }),
      create: async () => ({ id: "c", warnings: [] }),
    },
    networks: { list: async () => ({ networks: [network] }) },
  } as unknown as EngineBackend;
  let api: TestApi;
  before(async () => {
    api = await startApi(engine);
  });
  after(() => api.close());

  /** A field of a response, by its path. */
  async function read(url: string, path: string): Promise<unknown> {
    const { status, text } = await api.call("GET", url);
    assert.equal(status, 200, text);
    return path.split(".").reduce((value, key) => value?.[key], JSON.parse(text));
  }

  const CONTAINERS = { TotalCount: 1, ActiveCount: 0, TotalSize: 5, Reclaimable: 5 };
  const IMAGES = { TotalCount: 1, ActiveCount: 1, TotalSize: 9, Reclaimable: 2 };
  const FIELDS: [url: string, path: string, before: unknown, since: unknown][] = [
    ["/containers/c/json", "NetworkSettings.IPAddress", "172.17.0.2", undefined],
    ["/containers/c/json", "NetworkSettings.Networks.bridge.IPAddress", "172.17.0.2", "172.17.0.2"],
    ["/containers/c/json", "Config.OnBuild", null, undefined],
    ["/containers/json?all=1", "0.Health", undefined, { Status: "unhealthy", FailingStreak: 3 }],
    ["/containers/c/stats?stream=0", "os_type", undefined, "linux"],
    ["/images/i/json", "Parent", "", undefined],
    ["/images/i/json", "Author", "Ann", "Ann"],
    ["/images/i/json", "Config.Entrypoint", null, undefined],
    ["/images/i/json", "Config.Cmd", ["sh"], ["sh"]],
    ["/system/df?type=container", "ContainerUsage", undefined, CONTAINERS],
    ["/system/df?type=container", "ImageUsage", undefined, undefined],
    ["/system/df?type=image", "ImageUsage", undefined, IMAGES],
    ["/system/df?type=image", "LayersSize", 9, 9],
    ["/system/df?type=image&verbose=1", "LayersSize", 9, undefined],
    ["/system/df?type=image&verbose=1", "ImageUsage.Items.0.Id", undefined, "i"],
    ["/networks/n", "Status.IPAM.Subnets.fd00::/56.IPsInUse", undefined, 3],
  ];
  for (const [url, path, before, since] of FIELDS)
    it(`${url} has the ${path} of its version`, async () => {
      const found = ["", "/v1.51", "/v1.52", "/v1.53"].map((version) => read(version + url, path));
      assert.deepEqual(await Promise.all(found), [before, before, since, since]);
    });

  it("count the free addresses of a network's range, up to the largest 64-bit number", async () => {
    const { text } = await api.call("GET", "/v1.52/networks/n");
    assert.match(text, /"10.1.0.0\/24":{"IPsInUse":4,"DynamicIPsAvailable":126}/);
    assert.match(text, /"DynamicIPsAvailable":18446744073709551615}/);
  });

  it("warn of an empty list of port bindings", async () => {
    const body = JSON.stringify({ Image: "i", HostConfig: { PortBindings: { "80/tcp": [] } } });
    assert.doesNotMatch((await api.call("POST", "/v1.51/containers/create", body)).text, /deprecated/);
    assert.match((await api.call("POST", "/v1.52/containers/create", body)).text, /80\/tcp is deprecated/);
  });

  it("save and load no archive that would lack one of the platforms", async () => {
    const query = "platform=linux/arm64&platform=linux/amd64";
    for (const path of ["i/get?", "get?names=i&"])
      assert.match((await api.call("GET", `/v1.52/images/${path}${query}`)).text, /wanted linux\/arm64/);
    assert.match((await api.call("POST", `/v1.52/images/load?${query}`)).text, /arm64 cannot be loaded/);
  });

  it("send events in the format that the client accepts", () => {
    for (const [version, accept, type, text] of [
      ["1.51", "application/json-seq", "json", "{}\r\n"],
      ["1.52", "application/jsonl", "x-ndjson", "{}\n"],
      ["1.53", "*/*", "jsonl", "{}\n"],
      ["1.53", "application/x-ndjson;q=0.5, application/json-seq", "json-seq", "\x1e{}\n"],
    ]) {
      const raw = { url: `/v${version}/events`, headers: { accept } } as IncomingMessage;
      stripVersion(raw);
      const { contentType, encode } = eventFormatOf({ raw });
      assert.deepEqual([contentType, encode({})], [`application/${type}`, text]);
    }
  });

  describe("a service's swap", () => {
    const body = (MemoryBytes: number, swap: object, container = {}): ServiceBody => ({
      TaskTemplate: {
        ContainerSpec: { Image: "i", ...container },
        Resources: { Limits: { MemoryBytes }, ...swap },
      },
    });
    const existing = fromServiceBody(body(100, {}, { RunOptions: { MemorySwap: 150, CpuShares: 2 } }));
    const update = (sent: ServiceBody) => {
      const { ContainerSpec } = withSwap(sent, sent, existing).TaskTemplate!;
      return fromServiceBody({ TaskTemplate: { ContainerSpec } }).task.container.runOptions;
    };

    it("is shown without the memory", () => {
      const { TaskTemplate } = body(100, {}, { RunOptions: { MemorySwap: 150, MemorySwappiness: 0 } });
      showSwap(TaskTemplate!);
      assert.deepEqual(TaskTemplate!.Resources, {
        Limits: { MemoryBytes: 100 },
        SwapBytes: 50,
        MemorySwappiness: 0,
      });
    });

    it("changes only when the client changes it or the memory, and leaves the other options", () => {
      const same = body(100, { SwapBytes: 50, MemorySwappiness: -1 });
      assert.equal(withSwap(same, same, existing), same);
      for (const [sent, total] of [
        [body(200, { SwapBytes: 50 }), 250],
        [body(100, { SwapBytes: 0 }), 100],
        [body(100, { SwapBytes: -1 }), -1],
        [body(100, {}), undefined],
      ] as const)
        assert.deepEqual([update(sent)?.memorySwap, update(sent)?.cpuShares], [total, 2]);
    });

    it("needs a memory limit, and values in range", () => {
      assert.throws(() => update(body(0, { SwapBytes: 1 })), /needs a memory limit/);
      assert.throws(() => update(body(100, { MemorySwappiness: 101 })), /MemorySwappiness/);
    });
  });
});
