import { basename } from "node:path";
import type * as Api from "@creel/shared/api/containers";
import { humanDuration } from "@creel/shared/duration";
import type { Container, ContainerState, Endpoint, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { GATEWAY_BRIDGE } from "@creel/shared/owners";
import { fromNanos, nanosToSeconds } from "../http/time.ts";
import { isAddress, macOrEmpty } from "./addresses.ts";
import type { AtLeast } from "./at-least.ts";
import { exposedPortsOf, networkModeOf, originalBody, toConfig, toHostConfig } from "./container-config.ts";
import { toGraphDriver } from "./graph-driver.ts";
import { modesOf } from "./mounts.ts";
import { toPortList, toPortMap } from "./ports.ts";

/** The response to GET /containers/{id}/json. */
export function toInspect(container: Container): AtLeast<Api.Container> {
  return {
    Id: container.id,
    Created: fromNanos(container.createdNanos),
    Path: container.path,
    Args: container.args,
    State: toState(container.state),
    Image: container.imageId,
    ResolvConfPath: container.resolvConfPath,
    HostnamePath: container.hostnamePath,
    HostsPath: container.hostsPath,
    LogPath: container.logPath,
    Name: `/${container.name}`,
    RestartCount: container.restartCount,
    Driver: container.storageDriver,
    Platform: "linux",
    MountLabel: "",
    ProcessLabel: "",
    AppArmorProfile: container.spec?.security?.apparmor ?? "",
    ExecIDs: container.execIds.length > 0 ? container.execIds : null,
    HostConfig: toHostConfig(container),
    GraphDriver: toGraphDriver(container.storageDriver, container.graphDriverData),
    Mounts: toMountPoints(container),
    Config: toConfig(container),
    NetworkSettings: toNetworkSettings(container),
  };
}

/** Caches list entries by container object, for containers that are unchanged since the previous list. */
const entries = new WeakMap<Container, Api.ContainerEntry>();

/** One entry of GET /containers/json. */
export function toListEntry(container: Container, nowMillis: number): Api.ContainerEntry {
  const entry = entries.get(container) ?? toLastingEntry(container);
  entries.set(container, entry);
  return { ...entry, Status: statusLine(container.state, nowMillis) };
}

function toLastingEntry(container: Container): Api.ContainerEntry {
  const spec = container.spec;
  return {
    Id: container.id,
    Names: namesOf(container),
    Image: container.image,
    ImageID: container.imageId,
    Command: commandLine(container),
    Created: nanosToSeconds(container.createdNanos),
    Ports: toPortList(container.ports, exposedPorts(container)),
    Labels: container.mergedLabels,
    State: container.state.status,
    // filled in for each request, since it depends on the current time
    Status: "",
    HostConfig: { NetworkMode: networkModeOf(spec) },
    NetworkSettings: { Networks: networksOf(container) },
    Mounts: toMountPoints(container),
  };
}

/** `Health` in an entry of GET /containers/json. */
export function toHealthSummary({ state }: Container): { Status: string; FailingStreak: number } {
  return { Status: state.health || "none", FailingStreak: state.healthFailingStreak };
}

/** The container's name and its link aliases. */
export function namesOf({ name, linkNames }: Container): string[] {
  return [name, ...linkNames].map((each) => `/${each}`);
}

/** `STATUS` of `docker ps`. */
function statusLine(state: ContainerState, nowMillis: number): string {
  const ago = (nanos: string) => humanDuration(nowMillis - Number(BigInt(nanos || "0") / 1_000_000n));
  const health =
    state.health === "starting"
      ? " (health: starting)"
      : state.health && state.health !== "none"
        ? ` (${state.health})`
        : "";
  switch (state.status) {
    case "running":
      return `Up ${ago(state.startedNanos)}${health}`;
    case "paused":
      return `Up ${ago(state.startedNanos)} (Paused)`;
    case "restarting":
      return `Restarting (${state.exitCode}) ${ago(state.finishedNanos)} ago`;
    case "exited":
      return `Exited (${state.exitCode}) ${ago(state.finishedNanos)} ago`;
    case "removing":
      return "Removal In Progress";
    case "dead":
      return "Dead";
    default:
      return "Created";
  }
}

function commandLine(container: Container): string {
  const args = container.args.map((arg) => (arg.includes(" ") ? `'${arg}'` : arg));
  return [container.path, ...args].join(" ");
}

/** Docker lists exposed ports only of running containers. */
function exposedPorts(container: Container): string[] {
  return container.state.status === "running" ? exposedPortsOf(container) : [];
}

function toState(state: ContainerState): AtLeast<Api.Container["State"]> {
  return {
    Status: state.status,
    Running: ["running", "paused", "restarting"].includes(state.status),
    Paused: state.status === "paused",
    Restarting: state.status === "restarting",
    OOMKilled: state.oomKilled,
    Dead: state.status === "dead",
    Pid: state.pid,
    ExitCode: state.exitCode,
    Error: state.error,
    StartedAt: fromNanos(state.startedNanos),
    FinishedAt: fromNanos(state.finishedNanos),
    Health:
      state.health === ""
        ? undefined
        : {
            Status: state.health,
            FailingStreak: state.healthFailingStreak,
            Log: state.healthLog.map((result) => ({
              Start: fromNanos(result.startNanos),
              End: fromNanos(result.endNanos),
              ExitCode: result.exitCode,
              Output: result.output,
            })),
          },
  };
}

/** All mounts except those of `--tmpfs`, which Docker lists only in `HostConfig`. */
function toMountPoints(container: Container): Api.MountPoint[] {
  const host = originalBody(container.spec).HostConfig ?? {};
  const tmpfs = Object.keys(host.Tmpfs ?? {});
  const modes = modesOf(host);
  const own = container.mounts.filter(({ type, target }) => type !== "tmpfs" || !tmpfs.includes(target));
  const names = new Map(container.spec.mounts.map(({ target, source }) => [target, source]));
  return own.map((mount) => toMountPoint(mount, names.get(mount.target) ?? "", modes.get(mount.target)));
}

function toMountPoint(mount: Mount, requested: string, mode: string | undefined): Api.MountPoint {
  const volume = mount.type === "volume";
  return {
    Type: mount.type,
    Name: volume ? mount.volumeName : mount.type === "image" ? requested : undefined,
    Source: mount.type === "tmpfs" ? "" : mount.source,
    Destination: mount.target,
    Driver: volume ? mount.volumeDriver : undefined,
    Mode: mode ?? (mount.readOnly ? "ro" : volume && requested !== "" ? "z" : ""),
    RW: !mount.readOnly,
    Propagation: mount.type === "bind" ? mount.propagation || "rprivate" : "",
  };
}

/** `NetworkSettings.Networks`: connected networks, and those to connect at the next start, which have no addresses. */
function networksOf(container: Container): Record<string, Api.Endpoint> {
  // Docker hides its gateway bridge too: other containers cannot connect to that address
  const endpoints = container.endpoints.filter(({ networkName }) => networkName !== GATEWAY_BRIDGE);
  const networks = container.networks.filter(({ network }) => network !== GATEWAY_BRIDGE);
  const isConnected = (name: string) =>
    endpoints.some((end) => end.networkName === name || end.networkId.startsWith(name));
  return Object.fromEntries([
    ...endpoints.map((end) => [end.networkName, toEndpoint(end, container)]),
    ...networks
      .filter(({ network }) => !isConnected(network))
      .map(({ network, networkId, aliases, mac }) => [
        network,
        toEndpoint({ ...NOT_CONNECTED, networkId, networkName: network, aliases, mac }, container),
      ]),
  ]);
}

const NOT_CONNECTED: Endpoint = {
  id: "",
  networkId: "",
  networkName: "",
  address: "",
  prefixLength: 0,
  gateway: "",
  mac: "",
  aliases: [],
  interface: "",
  address6: "",
  prefixLength6: 0,
  gateway6: "",
};

/** The names that the network resolves to the container; the default network resolves none. */
function dnsNames({ networkName, aliases }: Endpoint, { id, name, hostname }: Container): string[] | null {
  if (["bridge", "host", "none"].includes(networkName)) return null;
  return [...new Set([name, ...aliases, id.slice(0, 12), hostname])];
}

function toEndpoint(endpoint: Endpoint, container: Container): AtLeast<Api.Endpoint> {
  const aliases = endpoint.aliases.length > 0 ? endpoint.aliases : null;
  const wanted = container.networks.find(({ network }) => network === endpoint.networkName);
  const isIpv6Only = endpoint.address === "" && endpoint.address6 !== "";
  const given = {
    ...(isAddress(wanted?.address) && !isIpv6Only && { IPv4Address: wanted?.address }),
    ...(isAddress(wanted?.address6) && { IPv6Address: wanted?.address6 }),
    ...(wanted?.linkLocal.length && { LinkLocalIPs: wanted.linkLocal.filter(isAddress) }),
  };
  return {
    IPAMConfig: Object.keys(given).length > 0 ? given : null,
    Links: wanted?.links.length ? wanted.links : null,
    Aliases: aliases,
    MacAddress: macOrEmpty(endpoint.mac),
    DriverOpts: wanted && Object.keys(wanted.driverOptions).length > 0 ? wanted.driverOptions : null,
    GwPriority: wanted?.gatewayPriority ?? 0,
    NetworkID: endpoint.networkId,
    EndpointID: endpoint.id,
    Interface: endpoint.interface,
    Gateway: endpoint.gateway,
    IPAddress: endpoint.address,
    IPPrefixLen: endpoint.prefixLength,
    IPv6Gateway: endpoint.gateway6,
    GlobalIPv6Address: endpoint.address6,
    GlobalIPv6PrefixLen: endpoint.prefixLength6,
    DNSNames: dnsNames(endpoint, container),
  };
}

function toNetworkSettings(container: Container): AtLeast<Api.Container["NetworkSettings"]> {
  const bridge = container.endpoints.find((endpoint) => endpoint.networkName === "bridge");
  return {
    Bridge: "",
    SandboxID: basename(container.sandboxPath),
    SandboxKey: container.sandboxPath,
    Ports: toPortMap(container.ports, exposedPorts(container)),
    HairpinMode: false,
    LinkLocalIPv6Address: "",
    LinkLocalIPv6PrefixLen: 0,
    SecondaryIPAddresses: null,
    SecondaryIPv6Addresses: null,
    EndpointID: bridge?.id ?? "",
    Gateway: bridge?.gateway ?? "",
    GlobalIPv6Address: "",
    GlobalIPv6PrefixLen: 0,
    IPAddress: bridge?.address ?? "",
    IPPrefixLen: bridge?.prefixLength ?? 0,
    IPv6Gateway: "",
    MacAddress: bridge?.mac ?? "",
    Networks: networksOf(container),
  };
}
