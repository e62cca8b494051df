import { invalid } from "@creel/shared";
import { SERVICE_OPTIONS } from "@creel/shared/api/service-options";
import { isDeviceName } from "@creel/shared/devices";
import type {
  ContainerSpec,
  EndpointSpec,
  PortConfig,
  Reservations,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Healthcheck, Resources } from "@creel/shared/gen/engine/v1/container.ts";
import { firstConflict } from "@creel/shared/host-ports";
import { parseReference } from "@creel/shared/image-reference";
import { canonicalAddress } from "@creel/shared/public-address";
import { parseConstraint } from "../orchestration/scheduler/mod.ts";
import { isIngress, isJob, parseIp } from "../state/store/mod.ts";
import { checkReferences } from "./references.ts";
import { checkSpecLimits } from "./spec-limits.ts";
import { checkName } from "./validation.ts";

const MIN_MEMORY = 4 << 20;
const MIN_NANO_CPUS = 1_000_000;
/** In nanoseconds. */
const MIN_HEALTH_INTERVAL = 1_000_000;
const MAX_REPLICAS = 1_000_000;
const IMAGE_ID = /^[0-9a-f]{64}$|^sha256:[0-9a-f]{64}$/;

/** Rejects a service spec that could never run, naming the invalid field. Does not consult the cluster's state. */
export function checkServiceSpec(spec: ServiceSpec): void {
  checkSpecLimits(spec);
  checkName(spec.name);
  checkMode(spec);
  if (!spec.task) throw invalid("TaskSpec: missing");
  checkTask(spec.task);
  if (isJob({ spec })) {
    if (spec.update) throw invalid("Jobs may not have an update config");
    if (spec.rollback) throw invalid("Jobs may not have a rollback config");
  }
  checkUpdate("update", spec.update);
  checkUpdate("rollback", spec.rollback);
  if (spec.endpoint) checkEndpoint(spec.endpoint);
}

function checkMode({ mode }: ServiceSpec): void {
  if (!mode) throw invalid("a service needs a mode: replicated, global, replicated-job or global-job");
  if (mode.$case === "replicated") checkCount("replicas", mode.value.replicas);
  if (mode.$case === "replicatedJob") {
    checkCount("total completions", mode.value.totalCompletions);
    checkCount("max concurrent tasks", mode.value.maxConcurrent);
  }
}

function checkCount(what: string, count: number): void {
  if (!(count >= 0 && count <= MAX_REPLICAS)) throw invalid(`${what} must be between 0 and ${MAX_REPLICAS}`);
}

/** An empty value selects the default. */
function checkChoice(problem: string, value: string, known: readonly string[], advice?: string): void {
  if (value === "" || known.includes(value)) return;
  throw invalid(`${problem} ${value}: use ${advice ?? known.join(", ").replace(/, (\S+)$/, " or $1")}`);
}

function checkTask(task: TaskSpec): void {
  if (task.runtime !== "" && task.runtime !== "container") {
    throw invalid(`TaskSpec: unknown runtime ${task.runtime}`);
  }
  checkContainer(task.container);
  checkResources("limit", task.limits && { nanoCpus: task.limits.nanoCpus, memoryBytes: task.limits.memory });
  checkResources("reservation", task.reservations);
  if (task.reservations) checkGenericResources(task.reservations);
  checkLimitsFit(task.limits, task.reservations);
  const { restart, placement } = task;
  if (restart) {
    checkChoice("TaskSpec: unknown restart condition", restart.condition, ["none", "on-failure", "any"]);
    if (restart.delay < 0) throw invalid("TaskSpec: restart-delay cannot be negative");
    if (restart.window < 0) throw invalid("TaskSpec: restart-window cannot be negative");
  }
  for (const constraint of placement?.constraints ?? []) checkConstraint(constraint);
  const targets = task.networks.map((network) => network.target);
  const duplicate = targets.find((target, at) => targets.indexOf(target) !== at);
  if (duplicate) throw invalid(`network ${duplicate} is specified twice`);
}

function checkConstraint(text: string): void {
  const parsed = parseConstraint(text);
  if (!("message" in parsed)) return;
  throw invalid(
    `invalid constraint "${text}", at character ${parsed.position + 1}: ${parsed.message}; ${parsed.hint}`,
  );
}

function checkContainer(container: ContainerSpec | undefined): void {
  if (!container) throw invalid("TaskSpec: missing runtime");
  if (container.image === "") throw invalid("ContainerSpec: image reference must be provided");
  if (!parseReference(container.image) && !IMAGE_ID.test(container.image)) {
    throw invalid(`ContainerSpec: "${container.image}" is not a valid repository/tag`);
  }
  const seen = new Set<string>();
  for (const mount of container.mounts) {
    if (!mount.target.startsWith("/")) {
      throw invalid(`ContainerSpec: invalid mount target, must be an absolute path: ${mount.target}`);
    }
    if (seen.has(mount.target)) throw invalid(`ContainerSpec: duplicate mount point: ${mount.target}`);
    seen.add(mount.target);
    if (mount.type === "bind" && !mount.source.startsWith("/")) {
      throw invalid(`ContainerSpec: invalid bind mount source, must be an absolute path: ${mount.source}`);
    }
  }
  if (container.isolation !== "" && container.isolation !== "default") {
    throw invalid(
      `ContainerSpec: isolation ${container.isolation} is only for Windows: Linux supports only default`,
    );
  }
  const { links = [], postStart = [], preStop = [] } = container.runOptions ?? {};
  if ([...postStart, ...preStop].some(({ command }) => command.length === 0))
    throw invalid("ContainerSpec: a hook needs a command");
  const badLink = links.find((link) => !/^[\w.-]+:[\w.-]+$/.test(link));
  if (badLink !== undefined) throw invalid(`ContainerSpec: the link "${badLink}" is not NAME:ALIAS`);
  for (const { stored, name, type, choice } of SERVICE_OPTIONS) {
    const value = container[stored];
    if (type === "bytes" && Number(value) < 0) throw invalid(`ContainerSpec: ${name} cannot be negative`);
    if (typeof value !== "string" || value === "") continue;
    if (choice) checkChoice(`ContainerSpec: unknown ${choice.name}`, value, choice.values);
    if (type === "numbers" && !value.split(",").every((range) => /^\d+(-\d+)?$/.test(range)))
      throw invalid(`ContainerSpec: ${name} ${value} is not a list of numbers, such as 0-1,3`);
  }
  for (const { hostPath } of container.devices)
    if (!hostPath.startsWith("/") && !isDeviceName(hostPath))
      throw invalid(`ContainerSpec: invalid device path: ${hostPath}`);
  checkReferences(container.secrets, container.configs);
  if (container.stopGracePeriod < 0) throw invalid("ContainerSpec: stop grace period cannot be negative");
  checkHealth(container.healthcheck);
  checkRanges(container);
}

function checkRanges({ oomScoreAdj, runOptions }: ContainerSpec): void {
  for (const [name, value = 0, min, max = Number.POSITIVE_INFINITY] of [
    ["OomScoreAdj", oomScoreAdj, -1000, 1000],
    ["CpuShares", runOptions?.cpuShares, 0],
    ["MemoryReservation", runOptions?.memoryReservation, 0],
    ["MemorySwap", runOptions?.memorySwap, -1],
    ["MemorySwappiness", runOptions?.memorySwappiness, 0, 100],
    ["BlkioWeight", runOptions?.blkioWeight, 0, 1000],
  ] as const)
    if (value < min || value > max) throw invalid(`ContainerSpec: ${name} ${value} is out of range`);
}

function checkHealth(check: Healthcheck | undefined): void {
  if (!check) return;
  for (const [name, nanos] of [
    ["Interval", check.intervalNanos],
    ["Timeout", check.timeoutNanos],
    ["StartPeriod", check.startPeriodNanos],
    ["StartInterval", check.startIntervalNanos],
  ] as const) {
    if (nanos !== 0 && nanos < MIN_HEALTH_INTERVAL)
      throw invalid(`ContainerSpec: ${name} in HealthConfig cannot be less than 1ms`);
  }
  if (check.retries < 0) throw invalid("ContainerSpec: Retries in HealthConfig cannot be negative");
}

function checkResources(what: string, amounts: { nanoCpus: number; memoryBytes: number } | undefined): void {
  if (!amounts) return;
  if (amounts.nanoCpus !== 0 && !(amounts.nanoCpus >= MIN_NANO_CPUS)) {
    throw invalid(`invalid cpu ${what} ${amounts.nanoCpus / 1e9}: Must be at least ${MIN_NANO_CPUS / 1e9}`);
  }
  if (amounts.memoryBytes !== 0 && !(amounts.memoryBytes >= MIN_MEMORY)) {
    throw invalid(`invalid memory ${what} ${amounts.memoryBytes}: Must be at least 4MiB`);
  }
}

function checkGenericResources({ generic }: Reservations): void {
  for (const [kind, count] of Object.entries(generic)) {
    if (!Number.isSafeInteger(count) || count < 1) {
      throw invalid(`invalid generic-resource ${kind}=${count}: the number must be at least 1`);
    }
    if (kind === "cpu" || kind === "memory") {
      throw invalid(`invalid generic-resource ${kind}: use --reserve-cpu and --reserve-memory`);
    }
  }
}

function checkLimitsFit(limits: Resources | undefined, reservations: Reservations | undefined): void {
  if (!limits || !reservations) return;
  if (limits.memory !== 0 && reservations.memoryBytes > limits.memory) {
    throw invalid(`memory reservation ${reservations.memoryBytes} is above the limit ${limits.memory}`);
  }
  if (limits.nanoCpus !== 0 && reservations.nanoCpus > limits.nanoCpus) {
    throw invalid(
      `cpu reservation ${reservations.nanoCpus / 1e9} is above the limit ${limits.nanoCpus / 1e9}`,
    );
  }
}

function checkUpdate(what: "update" | "rollback", config: UpdateConfig | undefined): void {
  if (!config) return;
  const actions = what === "update" ? ["pause", "continue", "rollback"] : ["pause", "continue"];
  checkChoice(`unknown ${what}-failure-action`, config.failureAction, actions, actions.join(" or "));
  checkChoice(`unknown ${what}-order`, config.order, ["stop-first", "start-first"]);
  if (config.delay < 0) throw invalid(`TaskSpec: ${what}-delay cannot be negative`);
  if (config.monitor < 0) throw invalid(`TaskSpec: ${what}-monitor cannot be negative`);
  if (!(config.maxFailureRatio >= 0 && config.maxFailureRatio <= 1)) {
    throw invalid(`TaskSpec: ${what}-maxfailureratio cannot be less than 0 or bigger than 1`);
  }
}

function checkEndpoint(endpoint: EndpointSpec): void {
  checkChoice("EndpointSpec: unknown mode", endpoint.mode, ["vip", "dnsrr"]);
  for (const port of endpoint.ports) {
    checkPort(port);
    const ingress = port.publishMode !== "host";
    if (ingress && endpoint.mode === "dnsrr") {
      throw invalid("EndpointSpec: port published with ingress mode can't be used with dnsrr mode");
    }
  }
  for (const ofMode of Map.groupBy(endpoint.ports, isIngress).values())
    if (firstConflict(ofMode)) throw invalid("EndpointSpec: duplicate published ports provided");
}

/** Not an IPv6 address that needs an interface, nor one for groups or for IPv4. */
function isHostAddress(address: string): boolean {
  return canonicalAddress(address) === address && !/^(::$|::ffff:|fe[89ab].:|ff..:)/.test(address);
}

function checkPort(port: PortConfig): void {
  checkChoice("EndpointSpec: unknown protocol", port.protocol, ["tcp", "udp", "sctp"], "tcp or udp");
  checkChoice("EndpointSpec: unknown publish mode", port.publishMode, ["ingress", "host"]);
  if (port.hostIp !== "" && parseIp(port.hostIp) === undefined && !isHostAddress(port.hostIp)) {
    throw invalid(`EndpointSpec: ${port.hostIp} is not an address on which a port can be published`);
  }
  if (!(port.targetPort >= 1 && port.targetPort <= 65_535)) {
    throw invalid(`EndpointSpec: target port must be between 1 and 65535, got ${port.targetPort}`);
  }
  if (!(port.publishedPort >= 0 && port.publishedPort <= 65_535)) {
    throw invalid(`EndpointSpec: published port must be between 1 and 65535, got ${port.publishedPort}`);
  }
}
