import assert from "node:assert/strict";
import {
  Availability,
  Node,
  type NodeDescription,
  type TaskSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { filters, findRejectingFilter, fitsSpec } from "../../src/orchestration/scheduler/filters.ts";
import { NodeInfo } from "../../src/orchestration/scheduler/node-info.ts";
import { poolKey } from "../../src/orchestration/scheduler/pool.ts";
import { type Requirements, requirementsOf } from "../../src/orchestration/scheduler/requirements.ts";
import { Store } from "../../src/state/store/mod.ts";
import { aNode, aTaskSpec } from "../support/specs.ts";

interface Scene {
  spec?: Parameters<typeof TaskSpec.fromPartial>[0];
  /** What the task requires because of its networks, ports and history. */
  needs?: Partial<Requirements>;
  node?: Partial<NodeDescription> | object;
  availability?: Availability;
  /** The number of the service's tasks on the node. */
  tasks?: number;
}

function arrange({
  spec,
  needs,
  node: description,
  availability,
  tasks = 0,
}: Scene): [Requirements, NodeInfo] {
  const plain = aNode("n1");
  const node = Node.fromPartial({
    ...plain,
    spec: { ...plain.spec, availability: availability ?? Availability.AVAILABILITY_ACTIVE },
    description: { ...plain.description, ...description },
  });
  const template = { serviceId: "web", spec: aTaskSpec(spec), ports: [] };
  const [requirements, info] = [
    { ...requirementsOf(new Store().view(), template), ...needs },
    new NodeInfo(node),
  ];
  for (let i = 0; i < tasks; i++) info.reserve(requirements);
  return [requirements, info];
}

const constraints = (...all: string[]) => ({ spec: { placement: { constraints: all } } });
const platform = (architecture: string) => ({
  spec: { placement: { platforms: [{ os: "linux", architecture }] } },
});
const level = (has: string | undefined, needs: string, ...named: string[]) => ({
  node: { platform: { os: "linux", architecture: "x86_64", variant: has } },
  spec: {
    placement: {
      platforms: named.map((architecture) => ({ os: "linux", architecture })),
      imagePlatforms: [{ os: "linux", architecture: "amd64", variant: needs }],
    },
  },
});
const cpuset = (cpus: string, cpusetCpus: string) => ({
  spec: { container: { runOptions: { cpusetCpus } } },
  node: { resources: { limits: { cpus } } },
});
const dataOn = (id: string) => ({ needs: { data: { ids: new Set([id]), text: "" } } });
const failedDisk = {
  spec: { container: { mounts: [{ type: "bind", source: "/srv/data", target: "/data" }] } },
  node: { places: { places: [{ name: "/srv/data", condition: "failed" }] } },
};
const gpu = {
  spec: { reservations: { generic: { "nvidia.com/gpu": 1 } } },
  node: { resources: { named: { "nvidia.com/gpu": { names: ["0"] } }, devices: {} } },
};
const memory = { spec: { reservations: { memoryBytes: 4 * 2 ** 30 } } };
const twoPerNode = { spec: { placement: { maxReplicas: 2 } } };

/** The scene, and the filter that rejects it. */
const TABLE: [string, Scene, string?][] = [
  ["is active", {}],
  ["is paused", { availability: Availability.AVAILABILITY_PAUSE }, "ready"],
  ["lacks one of its plugins", { needs: { plugins: ["Volume/local", "Volume/nas"] } }, "plugin"],
  ["has its plugins", { needs: { plugins: ["Volume/local"] } }],
  ["can encrypt its network", { needs: { encrypted: true } }],
  [
    "cannot encrypt its network",
    { needs: { encrypted: true }, node: { tunnelKey: Buffer.alloc(0) } },
    "encryption",
  ],
  ["has the IPv6 that it needs", { needs: { ipv6: true } }],
  ["lacks the IPv6 that it needs", { needs: { ipv6: true }, node: { ipv6: false } }, "ipv6"],
  [
    "lacks IPv6 and encryption, which it does not need",
    { node: { ipv6: false, tunnelKey: Buffer.alloc(0) } },
  ],
  ["meets all constraints", constraints("node.id==n1", "node.role==worker")],
  ["meets only some constraints", constraints("node.id==n1", "node.role==manager"), "constraint"],
  ["is given an invalid constraint", constraints("nonsense"), "constraint"],
  ["has its platform", platform("amd64")],
  ["has another platform", platform("arm64"), "platform"],
  ["has the processor level of its image", level("v2", "v2")],
  ["has a higher processor level", level("v3", "v2")],
  ["has a lower processor level", level("v2", "v3"), "platform"],
  [
    "has a lower processor level, and the architecture that is named",
    level("v2", "v3", "x86_64"),
    "platform",
  ],
  ["reports no processor level", level(undefined, "v3")],
  ["has the CPUs of its cpuset", cpuset("0-1", "1")],
  ["lacks a CPU of its cpuset", cpuset("0-1", "1-2"), "engine"],
  ["has its data", dataOn("n1")],
  ["does not have its data", dataOn("n2"), "volume"],
  ["has a failed disk under its mount", failedDisk, "disk"],
  ["has a failed disk under its cache", { ...failedDisk, needs: { isCache: true } }],
  ["has a free GPU", gpu],
  ["has given its GPU to another task", { ...gpu, tasks: 1 }, "devices"],
  ["has just enough memory", { ...memory, tasks: 1 }],
  ["has reserved all its memory", { ...memory, tasks: 2 }, "resources"],
  ["has its host port free", { needs: { hostPorts: [{ publishedPort: 80 }] } }],
  [
    "has given its host port to another task",
    { needs: { hostPorts: [{ publishedPort: 80 }] }, tasks: 1 },
    "host-port",
  ],
  [
    "has given its host port to another task, on the same address",
    { needs: { hostPorts: [{ publishedPort: 80, hostIp: "::1" }] }, tasks: 1 },
    "host-port",
  ],
  ["has fewer replicas than allowed", { ...twoPerNode, tasks: 1 }],
  ["has as many replicas as allowed", { ...twoPerNode, tasks: 2 }, "max-replicas"],
];

describe("the scheduler's filters", () => {
  for (const [title, scene, filter] of TABLE)
    it(`${filter ? "reject" : "accept"} a node that ${title}`, () => {
      const [requirements, info] = arrange(scene);
      assert.equal(findRejectingFilter(requirements, info)?.name, filter);
      assert.equal(fitsSpec(requirements.spec, info.node), filter !== "constraint" && filter !== "platform");
    });

  it("are cached with a pool of nodes exactly if all tasks of that pool get the same result", () => {
    const scenes = TABLE.map(([, scene]) => arrange(scene));
    const pools = Map.groupBy(
      scenes,
      ([requirements, { node }]) => poolKey(requirements) + JSON.stringify(node),
    );
    for (const { name, stable, passes } of filters) {
      const isUniform = pools
        .values()
        .every((pool) => new Set(pool.map((scene) => passes(...scene))).size === 1);
      assert.equal(stable, isUniform, name);
    }
  });

  it("each have a row in this table", () => {
    assert.deepEqual(
      new Set(TABLE.flatMap(([, , filter]) => filter ?? [])),
      new Set(filters.map(({ name }) => name)),
    );
  });
});
