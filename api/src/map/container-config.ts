import type { CreateContainer, HostConfig } from "@creel/shared/api/container-config";
import type * as Api from "@creel/shared/api/containers";
import type { Container, ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { isAddress } from "./addresses.ts";
import { CONFIG_ANNOTATION } from "./container-spec.ts";
import { asKeys } from "./empty.ts";
import { toDockerMount } from "./mounts.ts";
import { isPort } from "./ports.ts";
import { fromDevice, fromHealthcheck, fromUlimit } from "./resources.ts";

/** The body of the request that created the container; empty if it was not created through the API. */
export function originalBody(spec: ContainerSpec): CreateContainer {
  const body = spec.annotations[CONFIG_ANNOTATION];
  return body === undefined ? {} : (JSON.parse(body) as CreateContainer);
}

/** The ports that the container or its image exposes, as `80/tcp`. */
export function exposedPortsOf({ mergedExposedPorts, spec }: Container): string[] {
  // an engine that has not been restarted since an upgrade does not report those of the image
  const ports = mergedExposedPorts.length > 0 ? mergedExposedPorts : spec.exposedPorts;
  return ports.map((port) => (port.includes("/") ? port : `${port}/tcp`)).filter(isPort);
}

/** `Config` of inspect: the requested configuration merged with the image's. */
export function toConfig(container: Container): Api.Container["Config"] {
  const spec = container.spec;
  const { HostConfig: _host, NetworkingConfig: _networking, ...requested } = originalBody(spec);
  const ports = exposedPortsOf(container);
  return {
    AttachStdin: false,
    AttachStdout: false,
    AttachStderr: false,
    StdinOnce: spec.stdinOnce,
    StopTimeout: spec.stopTimeoutSeconds,
    OnBuild: null,
    ...withoutNulls(requested),
    Healthcheck: healthcheckOf(container),
    StopSignal: spec.stopSignal || container.imageStopSignal || undefined,
    Volumes: volumesOf(container, requested.Volumes),
    ExposedPorts: asKeys(ports),
    Hostname: container.hostname || spec.hostname,
    Domainname: spec.domainname,
    User: container.mergedUser || spec.user,
    Tty: spec.tty,
    OpenStdin: spec.openStdin,
    // a name without a value removes a variable, so that the container does not have it
    Env: [...container.mergedEnv, ...spec.env.filter((entry) => !entry.includes("="))],
    Cmd: container.mergedCmd.length > 0 ? container.mergedCmd : null,
    Image: spec.image,
    WorkingDir: container.mergedWorkingDir,
    Entrypoint: container.mergedEntrypoint.length > 0 ? container.mergedEntrypoint : null,
    Labels: container.mergedLabels,
  };
}

/** The requested health check merged over the image's, without defaults. */
function healthcheckOf({
  spec,
  imageHealthcheck,
  mergedHealthcheck,
}: Container): Api.Container["Config"]["Healthcheck"] {
  // if its image is gone, only the container's effective values are known
  const image = fromHealthcheck(imageHealthcheck ?? (spec.healthcheck ? undefined : mergedHealthcheck));
  const own = fromHealthcheck(spec.healthcheck);
  return own ? { ...image, ...withoutNulls(own) } : image;
}

/** `HostConfig` of inspect: the requested configuration merged over Docker's defaults. */
export function toHostConfig(container: Container): Api.Container["HostConfig"] {
  const spec = container.spec;
  const requested = originalBody(spec).HostConfig ?? {};
  const resources = spec.resources;
  // the requested body has them as Binds, Mounts or Tmpfs
  const mounts = CONFIG_ANNOTATION in spec.annotations ? [] : spec.mounts;
  return {
    Binds: null,
    ContainerIDFile: "",
    LogConfig: { Type: spec.log?.driver || "json-file", Config: spec.log?.options ?? {} },
    NetworkMode: networkModeOf(spec),
    PortBindings: null,
    RestartPolicy: { Name: spec.restart?.name || "no", MaximumRetryCount: spec.restart?.maxRetries ?? 0 },
    AutoRemove: spec.autoRemove,
    VolumeDriver: "",
    VolumesFrom: null,
    ConsoleSize: [0, 0],
    CapAdd: listOrNull(spec.security?.capAdd),
    CapDrop: listOrNull(spec.security?.capDrop),
    CgroupnsMode: spec.cgroupnsMode || "host",
    Dns: listOrNull(spec.dns?.servers),
    DnsOptions: listOrNull(spec.dns?.options),
    DnsSearch: listOrNull(spec.dns?.search),
    ExtraHosts: listOrNull(spec.extraHosts),
    GroupAdd: listOrNull(spec.groups),
    IpcMode: spec.ipcMode || "private",
    Cgroup: "",
    OomScoreAdj: resources?.oomScoreAdj ?? 0,
    PidMode: spec.pidMode,
    Privileged: spec.security?.privileged ?? false,
    PublishAllPorts: spec.publishAll,
    ReadonlyRootfs: spec.readOnly,
    SecurityOpt: null,
    UTSMode: spec.utsMode,
    UsernsMode: spec.usernsMode,
    ShmSize: spec.shmSize || 64 << 20,
    Runtime: spec.runtime || "creel",
    Isolation: "",
    CpuShares: resources?.cpuShares ?? 0,
    Memory: resources?.memory ?? 0,
    NanoCpus: resources?.nanoCpus ?? 0,
    CgroupParent: spec.cgroupParent,
    BlkioWeight: resources?.blkioWeight ?? 0,
    BlkioWeightDevice:
      requested.BlkioWeightDevice || resources?.blkioWeightDevices.length
        ? (resources?.blkioWeightDevices ?? []).map(({ path, value }) => ({ Path: path, Weight: value }))
        : null,
    BlkioDeviceReadBps: null,
    BlkioDeviceWriteBps: null,
    BlkioDeviceReadIOps: null,
    BlkioDeviceWriteIOps: null,
    CpuPeriod: resources?.cpuPeriod ?? 0,
    CpuQuota: resources?.cpuQuota ?? 0,
    CpuRealtimePeriod: 0,
    CpuRealtimeRuntime: 0,
    CpusetCpus: resources?.cpusetCpus ?? "",
    CpusetMems: resources?.cpusetMems ?? "",
    Devices: listOrNull(spec.devices.map(fromDevice)),
    DeviceCgroupRules: resources?.deviceCgroupRules.length ? resources.deviceCgroupRules : null,
    DeviceRequests: null,
    MemoryReservation: resources?.memoryReservation ?? 0,
    MemorySwap: resources?.memorySwap || 2 * (resources?.memory ?? 0),
    MemorySwappiness: null,
    OomKillDisable: resources?.oomKillDisable ?? false,
    PidsLimit: resources?.pidsLimit ? Math.max(resources.pidsLimit, 0) : null,
    Ulimits: listOrNull(resources?.ulimits.map(fromUlimit)),
    CpuCount: 0,
    CpuPercent: 0,
    IOMaximumIOps: 0,
    IOMaximumBandwidth: 0,
    Mounts: mounts.length > 0 ? mounts.map(toDockerMount) : undefined,
    MaskedPaths: spec.security?.maskedPaths ?? [],
    ReadonlyPaths: spec.security?.readonlyPaths ?? [],
    ...withoutEmpty(requested),
    ...withValidAddresses(requested),
    ...sharedNamespaces(spec),
    Links: listOrNull(container.links.map((link) => `/${link.replace(":", `:/${container.name}/`)}`)),
  };
}

/** The requested address fields, without values that are not valid addresses. */
function withValidAddresses({ Dns, PortBindings }: HostConfig): Pick<HostConfig, "Dns" | "PortBindings"> {
  const bindings = Object.entries(PortBindings ?? {}).map(([port, hosts]) => [
    port,
    hosts?.map((host) => (!host.HostIp || isAddress(host.HostIp) ? host : { ...host, HostIp: "" })) ?? null,
  ]);
  return {
    ...(Dns && { Dns: Dns.filter(isAddress) }),
    ...(PortBindings && { PortBindings: Object.fromEntries(bindings) }),
  };
}

/** `HostConfig.NetworkMode`: the requested mode, or the first network's name. */
export function networkModeOf(spec: ContainerSpec): string {
  if (spec.networkMode.startsWith(CONTAINER)) return spec.networkMode;
  const requested = originalBody(spec).HostConfig?.NetworkMode;
  if (typeof requested === "string" && requested !== "")
    return requested === "default" ? "bridge" : requested;
  return spec.networkMode || spec.networks[0]?.network || "bridge";
}

const CONTAINER = "container:";

/** Namespaces shared with another container, identified by its id, since its name can change. */
function sharedNamespaces(spec: ContainerSpec): Record<string, string> {
  const modes = { PidMode: spec.pidMode, IpcMode: spec.ipcMode };
  return Object.fromEntries(Object.entries(modes).filter(([, mode]) => mode.startsWith(CONTAINER)));
}

/** `Config.Volumes`: the requested volumes and those of the image. */
function volumesOf(
  { mounts, spec }: Container,
  requested: CreateContainer["Volumes"],
): CreateContainer["Volumes"] {
  const own = new Set(spec.mounts.map(({ target }) => target));
  const image = mounts.filter(({ type, target }) => type === "volume" && !own.has(target));
  const volumes = { ...requested, ...asKeys(image.map(({ target }) => target)) };
  return Object.keys(volumes).length > 0 ? volumes : null;
}

function listOrNull<T>(list: T[] | undefined): T[] | null {
  return list && list.length > 0 ? list : null;
}

function withoutNulls(json: object): object {
  return Object.fromEntries(
    Object.entries(json).filter(([, value]) => value !== null && value !== undefined),
  );
}

/** Fields whose current value is in the container's spec: updates change them, or the kernel does not support them. */
const UPDATED = new Set([
  ...["CpuShares", "Memory", "NanoCpus", "CpuPeriod", "CpuQuota", "CpusetCpus", "CpusetMems"],
  ...["MemoryReservation", "MemorySwap", "PidsLimit", "BlkioWeight", "BlkioWeightDevice"],
]);

/** The values that Docker's client sends for options that are not set. */
const DEFAULTS: Record<string, number> = { ShmSize: 0, MemorySwappiness: -1 };

/** Removes fields for which the client requested the default, by sending null or an empty string. */
function withoutEmpty(json: HostConfig): object {
  const { NetworkMode: _mode, RestartPolicy: _policy, LogConfig: log, ...rest } = json;
  const hasDriver = Boolean(log?.Type);
  return {
    ...Object.fromEntries(
      Object.entries(rest).filter(
        ([key, value]) => value !== null && value !== "" && value !== DEFAULTS[key] && !UPDATED.has(key),
      ),
    ),
    ...(hasDriver ? { LogConfig: log } : {}),
  };
}
