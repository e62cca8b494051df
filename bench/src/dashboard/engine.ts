import { FEATURE_LEVEL } from "@creel/shared/features";
import { NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import type { Engine, StartedContainer } from "@creel/worker";

const blank = Container.fromPartial({ state: {} });

/** A simulated engine: containers are records, and each operation succeeds at once. */
export function simulatedEngine(number: number): Engine {
  const prefix = number.toString(16).padStart(56, "0");
  /** The process id of each container; 0 before it starts. */
  const pids = new Map<string, number>();
  const ended = new Map<string, (result: { exitCode: number; error: string }) => void>();
  let lastId = 10_000_000;
  return {
    describe: async () => ({
      instance: "1",
      description: NodeDescription.fromPartial({
        hostname: `host${number}`,
        platform: { os: "linux", architecture: "x86_64" },
        resources: { nanoCpus: 64e9, memoryBytes: 256 * 2 ** 30 },
        plugins: ["Log/json-file", "Network/overlay", "Volume/local"],
        engineVersion: "simulated",
        featureLevel: FEATURE_LEVEL,
      }),
    }),
    ensureImage: async () => {},
    containersWithLabel: async () => [],
    allContainers: async () => [],
    async createContainer() {
      const id = prefix + ++lastId;
      pids.set(id, 0);
      return { id };
    },
    async startContainer(id) {
      pids.set(id, 1000);
      const exit: StartedContainer["exit"] = new Promise((resolve) => ended.set(id, resolve));
      return { container: undefined, listeners: undefined, waitedMs: 0, exit };
    },
    async stopContainer(id) {
      ended.get(id)?.({ exitCode: 143, error: "" });
    },
    async updateLimits() {},
    async removeContainer(id) {
      pids.delete(id);
      ended.delete(id);
    },
    async inspectContainer(id) {
      const pid = pids.get(id)!;
      return { ...blank, id, state: { ...blank.state, pid, status: pid === 0 ? "created" : "running" } };
    },
    waitContainer: (id) => new Promise((resolve) => ended.set(id, resolve)),
    listeners: async () => ({ open: [80], loopback: [] }),
    watchListeners() {},
    exec: async () => ({ exitCode: 0, output: "" }),
    findVolume: async () => undefined,
    labelVolume: async () => {},
    volumeCreatedAt: async () => undefined,
    networks: async () => [],
    createNetwork: async () => {},
    removeNetwork: async () => {},
    applyEndpoints: async () => {},
    silentNodes: async () => [],
    watchContainers() {},
  };
}
