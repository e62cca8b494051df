import { posix } from "node:path";
import { parseBoolean } from "@creel/builder";
import { invalid } from "@creel/shared";
import type { CreateContainer, HostConfig } from "@creel/shared/api/container-config";
import type {
  ConsoleSize,
  ContainerSpec,
  Mount,
  NetworkAttachment,
  RestartPolicy,
} from "@creel/shared/gen/engine/v1/container.ts";
import { checkCapabilities } from "./capabilities.ts";
import { validateCreate } from "./container-validation.ts";
import { fromBind, fromMount, fromTmpfs } from "./mounts.ts";
import { parseBindings } from "./ports.ts";
import { toDevice, toHealthcheck, toResources } from "./resources.ts";

/** The annotation with the original request body, from which inspect returns all its fields. */
export const CONFIG_ANNOTATION = "creel.api.config";

/** Converts the body of POST /containers/create; `inherited` are the mounts of `VolumesFrom`. */
export function toContainerSpec(body: CreateContainer, inherited: Mount[]): ContainerSpec {
  const host: HostConfig = body.HostConfig ?? {};
  validateCreate(body, host);
  const mode = networkMode(host.NetworkMode ?? "", body.NetworkDisabled === true);
  const entrypoint = toCommand(body.Entrypoint);
  const cleared = entrypoint !== undefined && (entrypoint.length === 0 || entrypoint.join() === "");
  const security = securityOptions(host.SecurityOpt ?? []);
  return {
    image: body.Image ?? "",
    entrypoint: cleared ? [] : (entrypoint ?? []),
    clearEntrypoint: cleared,
    // in contrast to [""], an empty list keeps the image's command
    imageCmd: entrypoint?.length === 0,
    cmd: toCommand(body.Cmd) ?? [],
    env: body.Env ?? [],
    workingDir: body.WorkingDir?.startsWith("/") ? posix.resolve(body.WorkingDir) : (body.WorkingDir ?? ""),
    user: body.User ?? "",
    groups: host.GroupAdd ?? [],
    hostname: body.Hostname ?? "",
    domainname: body.Domainname ?? "",
    tty: body.Tty ?? false,
    openStdin: body.OpenStdin ?? false,
    stdinOnce: body.StdinOnce ?? false,
    labels: body.Labels ?? {},
    annotations: { ...host.Annotations, [CONFIG_ANNOTATION]: JSON.stringify(body) },
    stopSignal: body.StopSignal ?? "",
    stopTimeoutSeconds: body.StopTimeout ?? undefined,
    healthcheck: toHealthcheck(body.Healthcheck),
    mounts: mountsOf(body, host, inherited),
    volumeDriver: host.VolumeDriver || undefined,
    readOnly: host.ReadonlyRootfs ?? false,
    resources: { ...toResources(host), oomScoreAdj: host.OomScoreAdj ?? 0 },
    security: {
      privileged: host.Privileged ?? false,
      capAdd: checkCapabilities(host.CapAdd ?? []),
      capDrop: checkCapabilities(host.CapDrop ?? []),
      noNewPrivileges: security.noNewPrivileges,
      seccomp: host.Privileged ? "unconfined" : security.seccomp,
      apparmor: security.apparmor,
      maskedPaths: host.MaskedPaths ?? [],
      readonlyPaths: host.ReadonlyPaths ?? [],
      noMaskedPaths: host.MaskedPaths?.length === 0 || security.openPaths,
      noReadonlyPaths: host.ReadonlyPaths?.length === 0 || security.openPaths,
    },
    networks: mode === "" ? networksOf(body, host) : [],
    networkMode: mode,
    ports: parseBindings(host.PortBindings ?? {}),
    exposedPorts: Object.keys(body.ExposedPorts ?? {}),
    dns: { servers: host.Dns ?? [], search: host.DnsSearch ?? [], options: host.DnsOptions ?? [] },
    extraHosts: host.ExtraHosts ?? [],
    log: { driver: host.LogConfig?.Type ?? "", options: host.LogConfig?.Config ?? {} },
    restart: toRestartPolicy(host.RestartPolicy ?? {}),
    autoRemove: host.AutoRemove ?? false,
    init: host.Init ?? undefined,
    runtime: host.Runtime ?? "",
    pidMode: host.PidMode ?? "",
    ipcMode: host.IpcMode ?? "",
    utsMode: host.UTSMode ?? "",
    cgroupParent: host.CgroupParent ?? "",
    cgroupnsMode: host.CgroupnsMode ?? "",
    usernsMode: host.UsernsMode ?? "",
    shmSize: host.ShmSize ?? 0,
    sysctls: host.Sysctls ?? {},
    devices: (host.Devices ?? []).map(toDevice),
    files: [],
    publishAllIpv6: true,
    publishAll: host.PublishAllPorts ?? false,
    consoleSize: toConsoleSize(host.ConsoleSize),
    shell: body.Shell ?? [],
    // on a user-defined network, the client sends them with the endpoint, too
    links: isUserDefined(host.NetworkMode ?? "") ? [] : (host.Links ?? []),
  };
}

/** The terminal's size at the start; undefined if it is not given. */
export function toConsoleSize(size: number[] | null | undefined): ConsoleSize | undefined {
  const [height = 0, width = 0] = size ?? [];
  return height > 0 && width > 0 ? { height, width } : undefined;
}

/** A command as a list of arguments; as with Docker, a string is a single argument. */
export function toCommand(command: string | string[] | null | undefined): string[] | undefined {
  if (command === null || command === undefined) return undefined;
  return typeof command === "string" ? [command] : command;
}

/** Converts Docker's restart policy. */
export function toRestartPolicy(policy: NonNullable<HostConfig["RestartPolicy"]>): RestartPolicy {
  return { name: policy.Name ?? "", maxRetries: policy.MaximumRetryCount ?? 0 };
}

function networkMode(mode: string, disabled: boolean): string {
  if (disabled || mode === "none") return "none";
  return mode === "host" || mode.startsWith("container:") ? mode : "";
}

function isUserDefined(mode: string): boolean {
  return !["", "default", "bridge", "host", "none"].includes(mode) && !mode.startsWith("container:");
}

function networksOf(body: CreateContainer, host: HostConfig): NetworkAttachment[] {
  const endpoints = body.NetworkingConfig?.EndpointsConfig ?? {};
  const mode = host.NetworkMode ?? "";
  const first = mode === "" || mode === "default" ? "bridge" : mode;
  const byName = new Map(
    Object.entries(endpoints).map(([name, endpoint]) => [name === "default" ? "bridge" : name, endpoint]),
  );
  const names = [first, ...[...byName.keys()].filter((name) => name !== first)];
  return names.map((network, i) => {
    const endpoint = byName.get(network);
    return {
      network,
      address: endpoint?.IPAMConfig?.IPv4Address ?? "",
      mac: endpoint?.MacAddress ?? (i === 0 ? (body.MacAddress ?? "") : ""),
      aliases: endpoint?.Aliases ?? [],
      links: endpoint?.Links ?? [],
      defaultRoute: false,
      gatewayPriority: endpoint?.GwPriority ?? 0,
      address6: endpoint?.IPAMConfig?.IPv6Address ?? "",
      linkLocal: endpoint?.IPAMConfig?.LinkLocalIPs ?? [],
      driverOptions: endpoint?.DriverOpts ?? {},
      networkId: "",
    };
  });
}

function mountsOf(body: CreateContainer, host: HostConfig, inherited: Mount[]): Mount[] {
  const withDriver = (mount: Mount) =>
    mount.type === "volume" ? { ...mount, volumeDriver: host.VolumeDriver ?? "" } : mount;
  const mounts = [
    ...(host.Binds ?? []).map((bind) => withDriver(fromBind(bind))),
    ...(host.Mounts ?? []).map((mount) => fromMount(mount)),
    ...Object.entries(host.Tmpfs ?? {}).map(([target, options]) => fromTmpfs(target, options)),
  ];
  const targets = new Set<string>();
  for (const { target } of mounts) {
    if (targets.has(target)) throw invalid(`Duplicate mount point: ${target}`);
    targets.add(target);
  }
  const anonymous = Object.keys(body.Volumes ?? {}).map((target) =>
    withDriver(fromMount({ Type: "volume", Target: target })),
  );
  // for each target, the last container's mount wins; a new volume is only created if none has it
  const overridable = new Map([...anonymous, ...inherited].map((mount) => [mount.target, mount]));
  return [...mounts, ...[...overridable.values()].filter(({ target }) => !targets.has(target))];
}

function securityOptions(options: string[]) {
  const parsed = { noNewPrivileges: false, seccomp: "", apparmor: "", openPaths: false };
  for (const option of options) {
    const [, name, value] = /^([^=:]+)(?:[=:]([\s\S]*))?$/.exec(option) ?? [];
    const flag = parseBoolean(value ?? "true");
    if (name === "no-new-privileges" && flag !== undefined) parsed.noNewPrivileges = flag;
    else if (name === "seccomp") parsed.seccomp = value === "builtin" ? "" : (value ?? "");
    else if (name === "systempaths" && value === "unconfined") parsed.openPaths = true;
    else if (name === "apparmor" && value !== undefined) parsed.apparmor = value;
    else if (name === "label") continue;
    else {
      throw invalid(`invalid --security-opt: "${option}"`);
    }
  }
  return parsed;
}
