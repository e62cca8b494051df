import { arch } from "node:os";
import { append } from "@creel/shared";
import type { Info, SwarmInfo } from "@creel/shared/api/system";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { pluginsOfKind } from "@creel/shared/plugins";
import type { ApiContext } from "../context.ts";
import type { AtLeast } from "./at-least.ts";
import { toNodeGeneric } from "./generic-resources.ts";
import { toRegistryConfig, withoutUser } from "./registry-config.ts";
import { swarmWarnings, toCluster } from "./swarm.ts";

/** The response to GET /info. */
export async function toInfo(context: ApiContext): Promise<AtLeast<Info>> {
  const { engine, facts, clock } = context;
  const registry = context.registry();
  const ofCluster: string[] = [];
  const [info, listed, swarm] = await Promise.all([
    engine.engine.info({}),
    engine.containers.list({ all: true, labels: {} }),
    swarmInfo(context, ofCluster),
  ]);
  const count = (...states: string[]) =>
    listed.containers.filter((container) => states.includes(container.state.status)).length;
  const ofKind = (kind: string) => pluginsOfKind(info.plugins, kind);
  const ofDevices = (info.cdi?.problems ?? []).map((text) => `WARNING: ${text}`);
  const warnings = [...info.warnings, ...ofDevices, ...context.warnings(), ...ofCluster];
  const running = count("running", "restarting");
  const paused = count("paused");
  return {
    ID: facts.id,
    Containers: listed.containers.length,
    ContainersRunning: running,
    ContainersPaused: paused,
    ContainersStopped: listed.containers.length - running - paused,
    Images: info.images,
    Driver: info.storageDriver,
    DriverStatus: Object.entries(info.storageStatus).sort(),
    Plugins: {
      Volume: ["local", ...ofKind("volumedriver")],
      Network: ["bridge", "host", "none", "overlay", ...ofKind("networkdriver")],
      Authorization: context.authorizationPlugins?.().length ? context.authorizationPlugins() : null,
      Log: [...info.logDrivers, ...ofKind("logdriver")],
    },
    MemoryLimit: info.limits?.memory ?? true,
    SwapLimit: info.limits?.swap ?? true,
    CpuCfsPeriod: info.limits?.cpuQuota ?? true,
    CpuCfsQuota: info.limits?.cpuQuota ?? true,
    CPUShares: info.limits?.cpuShares ?? true,
    CPUSet: info.limits?.cpuset ?? true,
    PidsLimit: info.limits?.pids ?? true,
    IPv4Forwarding: true,
    Debug: facts.debug,
    NFd: 0,
    OomKillDisable: info.limits?.oomKillDisable ?? info.cgroupVersion === "1",
    NGoroutines: 0,
    SystemTime: new Date(clock.now()).toISOString(),
    LoggingDriver: info.logDriver,
    CgroupDriver: info.cgroupDriver,
    CgroupVersion: info.cgroupVersion,
    NEventsListener: 0,
    KernelVersion: info.kernelVersion,
    OperatingSystem: info.operatingSystem,
    OSVersion: "",
    OSType: info.osType,
    Architecture: info.architecture || arch(),
    IndexServerAddress: "https://index.docker.io/v1/",
    RegistryConfig: toRegistryConfig(registry),
    NCPU: info.cpus,
    MemTotal: info.memoryBytes,
    GenericResources: toNodeGeneric(facts.genericResources) ?? null,
    DockerRootDir: info.dataRoot,
    HttpProxy: withoutUser(registry.httpProxy),
    HttpsProxy: withoutUser(registry.httpsProxy),
    NoProxy: registry.noProxy,
    Name: context.hostname(),
    Labels: facts.labels,
    ExperimentalBuild: false,
    ServerVersion: facts.version,
    Runtimes: Object.fromEntries(info.runtimes.map((name) => [name, { path: name }])),
    DefaultRuntime: info.runtimes[0] ?? "creel",
    Swarm: swarm,
    LiveRestoreEnabled: true,
    Isolation: "",
    InitBinary: "creel-init",
    ContainerdCommit: { ID: "" },
    RuncCommit: { ID: "" },
    InitCommit: { ID: "" },
    SecurityOptions: info.securityOptions,
    CDISpecDirs: info.cdi?.specDirs ?? [],
    DiscoveredDevices: info.cdi?.devices.map(({ kind, name }) => ({ Source: "cdi", ID: `${kind}=${name}` })),
    Warnings: warnings.length > 0 ? warnings : null,
  };
}

/** Adds the cluster's problems to `warnings`. */
async function swarmInfo({ cluster }: ApiContext, warnings: string[]): Promise<SwarmInfo> {
  const { state, id, addr, error, isManager, managers } = cluster.local();
  const remote = managers().map(({ nodeId, addr }) => ({ NodeID: nodeId, Addr: addr }));
  const swarm: SwarmInfo = {
    NodeID: id,
    NodeAddr: addr,
    LocalNodeState: state,
    ControlAvailable: false,
    Error: error,
    RemoteManagers: remote.length > 0 ? remote : null,
  };
  if (state !== "active" || !isManager) return swarm;
  swarm.ControlAvailable = true;
  try {
    const view = await cluster.view();
    const nodes: Node[] = view.nodes();
    swarm.Nodes = nodes.length;
    swarm.Managers = nodes.filter((node) => node.spec?.role === NodeRole.NODE_ROLE_MANAGER).length;
    swarm.Cluster = toCluster(view.cluster());
    append(warnings, swarmWarnings(view.cluster().spec));
  } catch (error) {
    swarm.Error = (error as Error).message;
  }
  return swarm;
}
