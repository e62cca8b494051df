import { byOption } from "@creel/shared/api/service-options";
import { seccompPath } from "../../options/security.ts";
import type { Extends } from "../extends.ts";
import { entryKey } from "../merge.ts";
import type { Dependency, EnvFile, Healthcheck, Hook, PreStartHook, Service, Ulimit } from "../model.ts";
import type { Node } from "../yaml/node.ts";
import { build } from "./build.ts";
import { deploy } from "./deploy.ts";
import { gpus } from "./devices.ts";
import { mounts, tmpfs } from "./mounts.ts";
import { macAddress, networks } from "./networks.ts";
import { ports } from "./ports.ts";
import {
  anyValue,
  bool,
  checked,
  dictOf,
  integer,
  isText,
  type Keys,
  keyValueMap,
  lenient,
  list,
  namesIn,
  object,
  oneOf,
  oneOrList,
  optional,
  type Reader,
  type Scope,
  scalarText,
  text,
} from "./schema.ts";
import { command, cpuCount, duration, extraHosts, fileUse, size, sizeText } from "./values.ts";

/** Keys that the engine does not support. They are ignored with a warning. */
export const IGNORED = ["cpu_rt_period", "cpu_rt_runtime", "storage_opt"];

/** Keys that do not change how a container runs on Linux. */
const UNUSED = ["annotations", "attach", "cpu_count", "cpu_percent", "develop"];

const UNSUPPORTED_KEYS = {
  models: "run the model as a service of its own",
  provider: "a service of a stack needs an image",
  volume_driver: "declare the volume under the top-level volumes, with its driver",
};

const envFile: Reader<EnvFile> = (node, scope) => {
  if (isText(node)) return { path: scope.resolve(node.value) };
  const long = object<EnvFile>({ path: text, required: bool, format: text }, { required: ["path"] })(
    node,
    scope,
  );
  const { required, format } = long ?? {};
  return (
    long && {
      path: scope.resolve(long.path),
      ...(required === false && { required }),
      ...(format && { format }),
    }
  );
};

/** The key `extends`: a name, or a name and a file. */
function readExtends(node: Node, scope: Scope): Extends | undefined {
  if (isText(node)) return { service: node.value };
  const found = object<Extends>({ service: text, file: text }, { required: ["service"] })(node, scope);
  return found && { ...found, ...(found.file !== undefined && { file: scope.resolve(found.file) }) };
}

const healthTest: Reader<string[]> = (node, scope) => {
  if (isText(node)) return ["CMD-SHELL", node.value];
  const words = list(scalarText)(node, scope);
  if (words === undefined || words.length === 0) return words;
  if (["NONE", "CMD", "CMD-SHELL"].includes(words[0] ?? "")) return words;
  return scope.fail(node, `must begin with NONE, CMD or CMD-SHELL, not "${words[0]}"`);
};

const healthcheck: Reader<Healthcheck> = object<Healthcheck>({
  test: healthTest,
  interval: duration,
  timeout: duration,
  start_period: duration,
  start_interval: duration,
  retries: integer(),
  disable: bool,
});

const ulimit: Reader<Ulimit> = (node, scope) => {
  const limit = integer(-1);
  if (node.kind === "dict")
    return object<Ulimit>({ soft: limit, hard: limit }, { required: ["soft", "hard"] })(node, scope);
  const value = limit(node, scope);
  return value === undefined ? undefined : { soft: value, hard: value };
};

/** `HOST[:CONTAINER][:PERMISSIONS]`, or a mapping. */
const device: Reader<string> = (node, scope) => {
  if (node.kind !== "dict") return text(node, scope);
  const long = object<{ source: string; target?: string; permissions?: string }>(
    { source: text, target: text, permissions: text },
    { required: ["source"] },
  )(node, scope);
  return long && [long.source, long.target ?? long.source, long.permissions ?? "rwm"].join(":");
};

/** The path of a seccomp profile is relative to the file. */
const securityOption: Reader<string> = (node, scope) => {
  const option = text(node, scope);
  const path = seccompPath(option ?? "");
  return path === undefined ? option : `seccomp=${scope.resolve(path)}`;
};

const dependency = object<Dependency>({
  condition: oneOf("service_started", "service_healthy", "service_completed_successfully"),
  restart: bool,
  required: bool,
});

const dependsOn: Reader<Record<string, Dependency>> = (node, scope) =>
  node.kind === "dict" ? dictOf(dependency, () => ({}))(node, scope) : namesIn(node, scope);

const HOOK: Keys = {
  command,
  user: scalarText,
  privileged: bool,
  working_dir: text,
  environment: keyValueMap<string | null>(null),
};
const nonEmptyCommand: Reader<string[]> = (node, scope) => {
  const words = command(node, scope);
  return words?.length === 0 ? scope.fail(node, "is empty") : words;
};
const hook = object<Hook>({ ...HOOK, command: nonEmptyCommand }, { required: ["command"] });
const preStartHook = object<PreStartHook>({ ...HOOK, image: optional(text), per_replica: bool });

const link = checked(text, (value) =>
  /^[\w.-]+(:[\w.-]+)?$/.test(value) ? undefined : `"${value}" is not NAME or NAME:ALIAS`,
);

const pullPolicy = checked(text, (value) =>
  /^(always|never|missing|if_not_present|build|refresh|daily|weekly|every_\w+)$/.test(value)
    ? undefined
    : `"${value}" is not always, missing, never or build`,
);

const networkMode = checked(text, (value) =>
  /^(host|none|bridge|default|(service|container):.+)$/.test(value)
    ? undefined
    : `"${value}" is not host, none, bridge, service:NAME or container:NAME`,
);

const disks = (key: string, value: Reader<number>): Reader<object[]> =>
  list(object({ path: text, [key]: value }, { required: ["path", key] }));

const blkio = object({
  weight: integer(0, 1000),
  weight_device: disks("weight", integer(0, 1000)),
  device_read_bps: disks("rate", size),
  device_write_bps: disks("rate", size),
  device_read_iops: disks("rate", integer()),
  device_write_iops: disks("rate", integer()),
});

/** A size, or -1 for no limit. */
const sizeOrUnlimited: Reader<string> = (node, scope) =>
  node.kind === "scalar" && node.source === "-1" ? "-1" : sizeText(node, scope);

/** Without quotes, tools that read YAML 1.1 write `no` back as `false`. */
const restart: Reader<string> = (node, scope) =>
  node.kind === "scalar" && node.value === false ? "no" : text(node, scope);

/** A list in which a later entry replaces an earlier one for the same path. */
function lastPerTarget<T>(name: string, read: Reader<T[]>): Reader<T[]> {
  return (node, scope) => {
    const entries = read(node, scope);
    return entries && [...new Map(entries.map((entry) => [entryKey(name, entry), entry])).values()];
  };
}

const OPTION_TYPES = {
  flag: bool,
  bytes: optional(sizeText),
  text,
  numbers: optional(scalarText),
  devices: lastPerTarget("devices", list(device)),
};

const KEYS: Keys = {
  ...byOption(({ composeKey, type }) => [composeKey, OPTION_TYPES[type]]),
  ...Object.fromEntries([...IGNORED, ...UNUSED].map((key) => [key, anyValue])),
  ...lenient({
    blkio_config: blkio,
    cgroup: optional(oneOf("host", "private")),
    cgroup_parent: optional(text),
    cgroupns_mode: optional(oneOf("host", "private")),
    container_name: optional(scalarText),
    cpu_period: optional(integer()),
    depends_on: dependsOn,
    device_cgroup_rules: list(text),
    domainname: optional(scalarText),
    expose: list(scalarText),
    external_links: list(link),
    gpus,
    links: list(link),
    mac_address: macAddress,
    mem_swappiness: optional(integer(0, 100)),
    network_mode: optional(networkMode),
    oom_kill_disable: bool,
    post_start: list(hook),
    pre_start: list(preStartHook),
    pre_stop: list(hook),
    pull_policy: optional(pullPolicy),
    pull_refresh_after: optional(duration),
    runtime: optional(text),
    use_api_socket: bool,
    userns_mode: optional(text),
    uts: optional(oneOf("host")),
  }),
  build,
  cpu_quota: optional(integer(-1)),
  cpu_shares: optional(integer()),
  cpus: optional(cpuCount),
  cpuset: optional(scalarText),
  mem_limit: optional(sizeOrUnlimited),
  mem_reservation: optional(sizeText),
  memswap_limit: optional(sizeOrUnlimited),
  pids_limit: optional(integer(-1)),
  volumes_from: list(text),
  cap_add: list(text),
  cap_drop: list(text),
  command,
  configs: lastPerTarget("configs", list(fileUse)),
  credential_spec: object({ config: text, file: text, registry: text }),
  deploy,
  dns: oneOrList(text),
  dns_opt: list(text),
  dns_search: oneOrList(text),
  entrypoint: command,
  env_file: oneOrList(envFile),
  extends: readExtends,
  environment: keyValueMap<string | null>(null),
  extra_hosts: extraHosts,
  group_add: list(scalarText),
  healthcheck,
  hostname: text,
  image: text,
  init: bool,
  isolation: text,
  label_file: oneOrList((node: Node, scope: Scope) => {
    const path = text(node, scope);
    return path === undefined ? undefined : scope.resolve(path);
  }),
  labels: keyValueMap(""),
  logging: object({ driver: text, options: keyValueMap("") }),
  networks,
  oom_score_adj: integer(-1000, 1000),
  platform: optional(text),
  ports,
  profiles: list(text),
  read_only: bool,
  restart: optional(restart),
  scale: integer(),
  secrets: lastPerTarget("secrets", list(fileUse)),
  security_opt: list(securityOption),
  stdin_open: bool,
  stop_grace_period: duration,
  stop_signal: text,
  sysctls: keyValueMap(""),
  tmpfs: lastPerTarget("tmpfs", tmpfs),
  tty: bool,
  ulimits: dictOf(ulimit),
  user: scalarText,
  volumes: mounts,
  working_dir: text,
};

export const service: Reader<Service> = object<Service>(KEYS, { refused: UNSUPPORTED_KEYS });
