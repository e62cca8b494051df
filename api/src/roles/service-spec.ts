import { byOption } from "@creel/shared/api/service-options";
import { isDeviceKind } from "@creel/shared/devices";
import type {
  ContainerSpec,
  NetworkAttachmentConfig,
  PortConfig,
  SecretReference,
  ServiceSpec,
  TaskSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Hook, RunOptions } from "@creel/shared/gen/cluster/v1/task_options.ts";
import type { Mount, Resources } from "@creel/shared/gen/engine/v1/container.ts";
import { INTERFACE_NAME } from "@creel/shared/interface-options";
import { proxyPort } from "@creel/shared/kinds/routes";
import { hasDriver, onlyReads } from "@creel/shared/owners";
import { joinedServices } from "@creel/shared/stack";
import { type Allowed, only, unlisted, unlistedLabels } from "./allow-list.ts";
import { capabilityName } from "./grants.ts";
import { hasRoutesOfOthers, unlistedInRoutes } from "./http-routes.ts";
import { unlistedNames } from "./names.ts";
import type { Scope } from "./scope.ts";
import { ownsVolume } from "./volumes.ts";

/** The default capabilities of every container. Services add them back after dropping ALL. */
const CAPABILITIES =
  /^(CAP_)?(AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|KILL|MKNOD|NET_BIND_SERVICE|NET_RAW|SETFCAP|SETGID|SETPCAP|SETUID|SYS_CHROOT)$/i;
/** Other drivers could write a container's output, as root, to any socket on the node. */
const LOG_DRIVERS = /^(json-file|local|none)$/;
const LOG_OPTIONS = /^(max-size|max-file|compress|tag|labels(-regex)?|env(-regex)?|mode|max-buffer-size)$/;
const ULIMITS = /^(nofile|nproc|memlock|stack|core|fsize)$/;
/** The default ports of the API and of traffic between nodes. */
const CREEL_PORTS = [2375, 2376, 2377, 2378];
const DATA_PATH_PORT = 4789;

const OPTIONS = byOption<true | ((value: string) => string[])>(
  ({ stored, role, givesRoot, flag: [flag] }) => {
    if (role !== "deployer" || givesRoot === true) return undefined;
    return [stored, givesRoot ? (value) => (value === givesRoot ? [`${flag} ${value}`] : []) : true];
  },
);

/** The limits that a deployer's containers may have. */
export const RESOURCES = {
  nanoCpus: true,
  cpuShares: true,
  cpuQuota: true,
  cpuPeriod: true,
  cpusetCpus: true,
  cpusetMems: true,
  memory: true,
  memoryReservation: true,
  memorySwap: true,
  memorySwappiness: true,
  pidsLimit: true,
  blkioWeight: true,
  ulimits: (ulimits) => only("the ulimit", ULIMITS)(ulimits.map(({ name }) => name)),
} satisfies Allowed<Resources>;

/**
 * Lists everything in a service's spec that a deployer may not request. Ports and labels already in
 * `existing` are allowed, since they give its containers no additional privileges.
 */
export function unlistedInService(scope: Scope, spec: ServiceSpec, existing?: ServiceSpec): string[] {
  const isNew = ([name, value]: [string, string]) => existing?.labels[name] !== value;
  const found = unlisted(spec, {
    name: true,
    mode: true,
    update: true,
    rollback: true,
    absentSections: true,
    emptySections: true,
    imageByTag: true,
    mayEnd: true,
    exposed: true,
    rolledBackFrom: true,
    labels: (labels) => unlistedLabels(scope, Object.fromEntries(Object.entries(labels).filter(isNew))),
    task: (task) => unlistedInTask(scope, task),
    endpoint: (endpoint) =>
      unlisted(endpoint, {
        mode: true,
        ports: (ports) => ports.flatMap((port) => inPort(scope, port, existing)),
      }),
  });
  return [
    ...new Set([
      ...found,
      ...unlistedInRoutes(scope, spec, existing),
      ...unlistedNames(scope, spec, existing),
    ]),
  ];
}

/** Lists everything in a task's spec that gives its container more privileges than the user's stacks have. */
export function unlistedInTask(scope: Scope, task: TaskSpec): string[] {
  return unlisted(task, {
    restart: true,
    placement: true,
    forceUpdate: true,
    members: true,
    container: (container) => inContainer(scope, container),
    limits: (limits) => unlisted(limits, RESOURCES),
    reservations: (reserved) =>
      unlisted(reserved, {
        nanoCpus: true,
        memoryBytes: true,
        generic: (kinds) =>
          Object.keys(kinds)
            .filter(isDeviceKind)
            .map((kind) => `devices of ${kind}`),
        named: true,
      }),
    networks: (networks) => networks.flatMap((network) => inAttachment(scope, network)),
    logDriver: (driver) =>
      unlisted(driver, {
        name: only("the log driver", LOG_DRIVERS),
        options: (options) => only("the log option", LOG_OPTIONS)(Object.keys(options)),
      }),
  });
}

function inContainer(scope: Scope, container: ContainerSpec): string[] {
  const files = (kind: "secret" | "config") => (references: SecretReference[]) => {
    const all = kind === "secret" ? scope.view.secrets() : scope.view.configs();
    return references.flatMap(({ id, name }) => {
      // one that a deployment is about to create has no id yet
      const found = all.find((object) => (id === "" ? object.spec?.name === name : object.id === id));
      const spec = found?.spec ?? (id === "" ? { name, labels: {} } : undefined);
      return scope.mayUse(spec) ? [] : `the ${kind} ${spec?.name ?? name}`;
    });
  };
  return unlisted(container, {
    image: true,
    command: true,
    args: true,
    hostname: true,
    env: true,
    dir: true,
    user: true,
    groups: true,
    tty: true,
    openStdin: true,
    readOnly: true,
    stopSignal: true,
    stopGracePeriod: true,
    stopGracePeriodNanos: true,
    healthcheck: true,
    hosts: true,
    dns: true,
    init: true,
    capDrop: true,
    noNewPrivileges: true,
    registryAuth: true,
    ...OPTIONS,
    labels: (labels) => unlistedLabels(scope, labels),
    mounts: (mounts) => mounts.flatMap((mount) => inMount(scope, container, mount)),
    runOptions: (options) => inRunOptions(scope, options),
    // the managers reject files that another stack has uploaded
    sent: true,
    secrets: files("secret"),
    configs: files("config"),
    capAdd: (names) =>
      names
        .filter((name) => !CAPABILITIES.test(name) && !scope.granted.capability(name))
        .map((name) => `the capability ${name}${scope.granted.hint("capability", capabilityName(name))}`),
    ulimits: RESOURCES.ulimits,
    // safe because a container has its own network namespace
    sysctls: (sysctls) => only("the sysctl", /^net\.[\w.-]+$/)(Object.keys(sysctls).map(withoutParents)),
    oomScoreAdj: (score) => (score < 0 ? ["a negative OOM score"] : []),
  });
}

function inRunOptions(scope: Scope, options: RunOptions): string[] {
  // sharing a container's namespaces grants many of its privileges
  const joined = (name: string) => {
    const spec = scope.view.serviceByName(name)?.spec;
    if (!spec) return scope.ownsName(name) ? [] : [`the namespaces of ${name}`];
    const container = {
      ...spec.task.container,
      runOptions: withoutJoins(spec.task.container.runOptions),
    };
    const isPlain = (each: ServiceSpec, task: TaskSpec) =>
      scope.owns(each) && unlistedInTask(scope, task).length === 0;
    const next = joinedServices(spec.task.container).map((other) => scope.view.serviceByName(other)?.spec);
    const isEnd = (other: ServiceSpec | undefined) =>
      !other || (joinedServices(other.task.container).length === 0 && isPlain(other, other.task));
    return isPlain(spec, { ...spec.task, container }) && next.every(isEnd)
      ? []
      : [`the namespaces of ${name}`];
  };
  const hooks = (all: Hook[]) =>
    all.flatMap((hook) => unlisted(hook, { command: true, env: true, user: true, workingDir: true }));
  return unlisted(options, {
    links: true,
    postStart: hooks,
    preStop: hooks,
    cpuShares: true,
    cpusetCpus: true,
    memoryReservation: true,
    memorySwap: true,
    memorySwappiness: true,
    blkioWeight: true,
    blkioDeviceReadBps: true,
    blkioDeviceWriteBps: true,
    blkioDeviceReadIOps: true,
    blkioDeviceWriteIOps: true,
    domainname: true,
    clearEntrypoint: true,
    noNetwork: true,
    startedByClient: true,
    cgroupnsMode: only("cgroupns", /^private$/),
    networkOf: joined,
    pidOf: joined,
    ipcOf: joined,
  });
}

/** Prevents infinite recursion for services that join each other's namespaces. */
const withoutJoins = (options: RunOptions | undefined) =>
  options && { ...options, networkOf: undefined, pidOf: undefined, ipcOf: undefined };

const withoutParents = (name: string) => name.replaceAll("..", "/../");

function inMount(scope: Scope, container: ContainerSpec, mount: Mount): string[] {
  const common = { type: true, target: true, readOnly: true } as const;
  if (mount.type === "tmpfs")
    return unlisted(mount, {
      ...common,
      tmpfsSize: true,
      tmpfsMode: true,
      tmpfsOptions: only("the tmpfs option", /^(exec|noexec|nosuid|nodev|[ug]id=\d+)$/),
    });
  const { granted } = scope;
  if (mount.type === "bind") {
    const { source, readOnly } = mount;
    if (!granted.path(source, readOnly))
      return [`the bind mount of ${source}${granted.pathHint(source, readOnly)}`];
    return unlisted(mount, {
      ...common,
      source: true,
      createSource: true,
      nonRecursive: true,
      readOnlyForceRecursive: true,
      propagation: only("the propagation", /^r?private$/),
    });
  }
  if (mount.type !== "volume") return [`the ${mount.type} mount of ${mount.source}`];
  const readOnly = onlyReads(container, mount);
  const isGranted = granted.volume(mount.source, readOnly);
  const hint = granted.hint("volume", readOnly ? `${mount.source}:ro` : mount.source);
  const lacksStoredAddress = hasDriver(mount.volumeDriver, mount.volumeOptions);
  const found = unlisted(mount, {
    ...common,
    noCopy: true,
    subpath: (path) => (path.split("/").includes("..") ? [`the subpath ${path}`] : []),
    source: (name) =>
      lacksStoredAddress || isGranted || ownsVolume(scope, name) ? [] : [`the volume ${name}${hint}`],
    volumeLabels: (labels) => unlistedLabels(scope, labels),
    volumeDriver: true,
    ...(lacksStoredAddress && { volumeOptions: true as const }),
  });
  if (!lacksStoredAddress) return found;
  // A driver's options can name any directory on a node, so only options that an admin has chosen are
  // allowed. Templates would let the user choose.
  const options = Object.values(mount.volumeOptions);
  const isChosen =
    options.length === 0
      ? scope.owners.hasDriver(mount.source)
      : scope.owners.isDeclared(mount) && !options.some((value) => value.includes("{{"));
  if (isChosen) return isGranted ? found : [...found, `the volume ${mount.source}${hint}`];
  const what = hasDriver(mount.volumeDriver, {})
    ? `the volume driver ${mount.volumeDriver}`
    : "driver options of a volume";
  const needs =
    mount.source &&
    `, unless an admin has made ${mount.source} with the same options${isGranted ? "" : hint}`;
  return [...found, what + needs];
}

function inAttachment(scope: Scope, attachment: NetworkAttachmentConfig): string[] {
  return unlisted(attachment, {
    // each stack's tasks resolve names in the stack's own domain first
    aliases: (aliases) =>
      aliases.filter((alias) => /\.stack\.?$/i.test(alias)).map((alias) => `the alias ${alias}`),
    driverOptions: (options) =>
      Object.keys(options).flatMap((name) => (name === INTERFACE_NAME ? [] : `the driver option ${name}`)),
    target: (target) => {
      const { view } = scope;
      // the same lookup order as the leader's
      const network = view.network(target) ?? view.networks().find(({ spec }) => spec?.name === target);
      const spec = network?.spec ?? { name: target, labels: {} };
      return scope.mayUse(spec) ? [] : [`the network ${spec.name}`];
    },
  });
}

function inPort(scope: Scope, port: PortConfig, existing: ServiceSpec | undefined): string[] {
  const { view } = scope;
  const dataPath = view.cluster().dataPathPort || DATA_PATH_PORT;
  const ofNodes = view.nodes().flatMap(({ description }) => description?.port || []);
  const taken = [
    ...CREEL_PORTS,
    ...[dataPath, ...ofNodes].flatMap((each) => [each, each + 1]),
    ...ofNodes.map(proxyPort),
  ];
  const check = (number: number) => {
    const isKept = existing?.endpoint?.ports.some(
      (other) => (other.publishedPort || other.awaitedPort) === number && other.protocol === port.protocol,
    );
    const isFree =
      number === 80 || number === 443 ? !hasRoutesOfOthers(scope) : number >= 1024 && !taken.includes(number);
    return isKept || isFree ? [] : [`the published port ${number}`];
  };
  return unlisted(port, {
    name: true,
    protocol: true,
    targetPort: true,
    publishMode: true,
    hostIp: true,
    ipv6: true,
    publishedPort: check,
    awaitedPort: check,
  });
}
