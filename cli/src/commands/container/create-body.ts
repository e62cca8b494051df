import { resolve } from "node:path";
import type { CreateContainer, EndpointSchema, HostConfig } from "@creel/shared/api/container-config";
import type { Static } from "@creel/shared/api/schema";
import { isDeviceName } from "@creel/shared/devices";
import { invalid } from "@creel/shared/errors";
import { defined } from "@creel/shared/objects";
import { type AddressOptions, type RequestedAddresses, requestedAddresses } from "../../options/addresses.ts";
import { deviceRequests } from "../../options/devices.ts";
import { linesOfFiles } from "../../options/files.ts";
import { toHealthcheck } from "../../options/healthcheck.ts";
import { environment, keyValues } from "../../options/key-values.ts";
import { parseMount } from "../../options/mounts.ts";
import type { PublishedPort } from "../../options/ports.ts";
import { capabilityName, parseDevice, readSeccompProfile, seccompPath } from "../../options/security.ts";
import { parseSize, parseWholeNumber } from "../../options/values.ts";
import { limitsOf } from "./limits.ts";
import type { RunOptions } from "./run-options.ts";

/** The body of `POST /containers/create` for the options of `run` and `create`. */
export function createBody(image: string, command: string[], o: RunOptions): CreateContainer {
  const interactive = o.interactive ?? false;
  const attached = o.detach ? [] : (o.attach?.map((name) => name.toLowerCase()) ?? ["stdout", "stderr"]);
  const volumes = [...new Set(o.volume)];
  const networks = (o.network ?? []).map(networkOf);
  return {
    Image: image,
    ...(command.length > 0 && { Cmd: command }),
    ...(o.entrypoint !== undefined && { Entrypoint: o.entrypoint === "" ? [""] : [o.entrypoint] }),
    ...defined<CreateContainer>({
      Hostname: o.hostname,
      Domainname: o.domainname,
      User: o.user,
      WorkingDir: o.workdir,
      StopSignal: o.stopSignal,
      StopTimeout: o.stopTimeout,
      Healthcheck: healthcheck(o),
    }),
    Env: [...(environment(linesOfFiles(o.envFile)) ?? []), ...(environment(o.env) ?? [])],
    Labels: { ...keyValues(linesOfFiles(o.labelFile)), ...keyValues(o.label) },
    Tty: o.tty ?? false,
    OpenStdin: interactive,
    StdinOnce: interactive && !o.detach,
    AttachStdin: (interactive && !o.detach) || attached.includes("stdin"),
    AttachStdout: attached.includes("stdout"),
    AttachStderr: attached.includes("stderr"),
    Volumes: Object.fromEntries(volumes.filter((text) => !text.includes(":")).map((path) => [path, {}])),
    ExposedPorts: exposed(o),
    HostConfig: hostConfig(o, volumes, networks[0]?.name ?? "default"),
    ...networkingConfig(o, networks),
  };
}

function hostConfig(o: RunOptions, volumes: string[], network: string): HostConfig {
  return {
    PortBindings: bindings(o),
    PublishAllPorts: o.publishAll ?? false,
    AutoRemove: o.rm ?? false,
    Binds: volumes.filter((text) => text.includes(":")).map(bindMount),
    Tmpfs: Object.fromEntries(
      (o.tmpfs ?? [])
        .map((text) => text.split(/:(.*)/s).slice(0, 2))
        .map(([path, options]) => [path, options ?? ""]),
    ),
    ReadonlyRootfs: o.readOnly ?? false,
    Privileged: o.privileged ?? false,
    CapAdd: o.capAdd?.map(capabilityName) ?? null,
    CapDrop: o.capDrop?.map(capabilityName) ?? null,
    SecurityOpt: o.securityOpt?.map(securityOption) ?? null,
    NetworkMode: network,
    RestartPolicy: restartPolicy(o.restart),
    Dns: o.dns ?? [],
    DnsOptions: o.dnsOption ?? [],
    DnsSearch: o.dnsSearch ?? [],
    ExtraHosts: o.addHost ?? [],
    ...defined<HostConfig>({
      Mounts: o.mount?.map(parseMount),
      Links: o.link,
      VolumesFrom: o.volumesFrom,
      VolumeDriver: o.volumeDriver,
      StorageOpt: o.storageOpt && keyValues(o.storageOpt),
      GroupAdd: o.groupAdd,
      Sysctls: o.sysctl && keyValues(o.sysctl),
      Ulimits: o.ulimit,
      Init: o.init,
      Annotations: o.annotation && keyValues(o.annotation),
      PidMode: o.pid,
      IpcMode: o.ipc,
      UTSMode: o.uts,
      UsernsMode: o.userns,
      CgroupnsMode: o.cgroupns,
      CgroupParent: o.cgroupParent,
      Isolation: o.isolation,
      Runtime: o.runtime,
      LogConfig:
        o.logDriver || o.logOpt ? { Type: o.logDriver ?? "", Config: keyValues(o.logOpt) } : undefined,
    }),
    ...limits(o),
  };
}

function limits(o: RunOptions): HostConfig {
  return defined<HostConfig>({
    KernelMemory: o.kernelMemory,
    MemorySwappiness: o.memorySwappiness,
    OomKillDisable: o.oomKillDisable,
    OomScoreAdj: o.oomScoreAdj,
    ShmSize: o.shmSize,
    ...limitsOf(o),
    BlkioWeightDevice: o.blkioWeightDevice?.map((text) => deviceLimit(text, "Weight", parseWholeNumber)),
    BlkioDeviceReadBps: o.deviceReadBps?.map((text) => deviceLimit(text, "Rate", parseSize)),
    BlkioDeviceWriteBps: o.deviceWriteBps?.map((text) => deviceLimit(text, "Rate", parseSize)),
    BlkioDeviceReadIOps: o.deviceReadIops?.map((text) => deviceLimit(text, "Rate", parseWholeNumber)),
    BlkioDeviceWriteIOps: o.deviceWriteIops?.map((text) => deviceLimit(text, "Rate", parseWholeNumber)),
    Devices: o.device?.filter((text) => !isDeviceName(text)).map(parseDevice),
    DeviceCgroupRules: o.deviceCgroupRule,
    DeviceRequests: deviceRequests(o.device ?? [], o.gpus),
  });
}

function healthcheck(o: RunOptions): CreateContainer["Healthcheck"] {
  const check = defined(toHealthcheck(o));
  return Object.keys(check).length > 0 ? check : undefined;
}

interface Network {
  name: string;
  endpoint: {
    Aliases?: string[];
    Links?: string[];
    MacAddress?: string;
    IPAMConfig?: RequestedAddresses;
    GwPriority?: number;
  };
}

/** A name, or `name=…[,alias=…][,ip=…][,ip6=…][,link-local-ip=…][,mac-address=…][,gw-priority=…]`. */
function networkOf(text: string): Network {
  if (!text.includes("=")) return { name: text, endpoint: {} };
  const found: Network = { name: "", endpoint: {} };
  const addresses: AddressOptions = {};
  for (const field of text.split(",")) {
    const [key = "", value = ""] = field.split(/=(.*)/s);
    if (key === "name") found.name = value;
    else if (key === "alias") found.endpoint.Aliases = [...(found.endpoint.Aliases ?? []), value];
    else if (key === "ip" || key === "ip6") addresses[key] = value;
    else if (key === "link-local-ip") addresses.linkLocalIp = [...(addresses.linkLocalIp ?? []), value];
    else if (key === "mac-address") found.endpoint.MacAddress = value;
    else if (key === "gw-priority") found.endpoint.GwPriority = Number(value);
    else throw invalid(`invalid field key ${key} in --network ${text}`);
  }
  if (found.name === "") throw invalid(`network name/id is not specified in --network ${text}`);
  const requested = requestedAddresses(addresses);
  if (requested) found.endpoint.IPAMConfig = requested;
  return found;
}

function networkingConfig(o: RunOptions, networks: Network[]): CreateContainer {
  const [first = { name: "default", endpoint: {} }, ...more] = networks;
  const { endpoint } = first;
  const firstEndpoint = {
    ...endpoint,
    ...defined<Static<typeof EndpointSchema>>({
      Aliases: o.networkAlias && [...(endpoint.Aliases ?? []), ...o.networkAlias],
      // On the default network, HostConfig.Links applies instead.
      Links: networks.length > 0 ? o.link : undefined,
      MacAddress: o.macAddress,
      IPAMConfig: requestedAddresses(o),
    }),
  };
  const all = [{ name: first.name, endpoint: firstEndpoint }, ...more].filter(
    (each, i) => i > 0 || Object.keys(each.endpoint).length > 0,
  );
  if (all.length === 0) return {};
  return {
    NetworkingConfig: { EndpointsConfig: Object.fromEntries(all.map((each) => [each.name, each.endpoint])) },
  };
}

const portKey = (port: { target: number; protocol: string }) => `${port.target}/${port.protocol}`;

function exposed(o: RunOptions): Record<string, object> {
  return Object.fromEntries(
    [...(o.publish ?? []).map(portKey), ...(o.expose ?? [])].map((port) => [port, {}]),
  );
}

function bindings(o: RunOptions): Record<string, { HostIp: string; HostPort: string }[]> {
  const found: Record<string, { HostIp: string; HostPort: string }[]> = {};
  for (const port of o.publish ?? []) {
    found[portKey(port)] = [
      ...(found[portKey(port)] ?? []),
      { HostIp: port.hostIp, HostPort: hostPort(port) },
    ];
  }
  return found;
}

function hostPort({ published, publishedEnd }: PublishedPort): string {
  if (publishedEnd !== undefined) return `${published}-${publishedEnd}`;
  return published ? String(published) : "";
}

function deviceLimit<Field extends "Weight" | "Rate">(
  text: string,
  field: Field,
  value: (text: string) => number,
): { Path: string } & Record<Field, number> {
  const [, path, amount] = /^(\/dev\/[^:]+):(.+)$/.exec(text) ?? [];
  if (path === undefined) throw invalid(`invalid device limit "${text}": use /dev/NAME:NUMBER`);
  return { Path: path, [field]: value(amount!) } as { Path: string } & Record<Field, number>;
}

/** Makes a relative source absolute. */
function bindMount(text: string): string {
  const [source, ...rest] = text.split(":");
  return [source.startsWith(".") ? resolve(source) : source, ...rest].join(":");
}

/** Replaces the path of a seccomp profile by its content. */
function securityOption(text: string): string {
  const path = seccompPath(text);
  return path === undefined || path.startsWith("{") ? text : `seccomp=${readSeccompProfile(path)}`;
}

/** Parses a restart policy, such as `on-failure:3`. */
export function restartPolicy(text: string | undefined): { Name: string; MaximumRetryCount: number } {
  const [name, count] = (text ?? "no").split(":");
  if (count !== undefined && !/^\d+$/.test(count))
    throw invalid("invalid restart policy format: maximum retry count must be an integer");
  return { Name: name, MaximumRetryCount: Number(count ?? 0) };
}
