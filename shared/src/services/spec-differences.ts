// The one comparison of specs. It knows the defaults, and ignores how a client has written a spec.
import type { ServiceSpec, TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import { labelsFor } from "../policy/facts.ts";
import { isObject } from "../util/objects.ts";
import { DEFAULT_GRACE_SECONDS } from "./grace-period.ts";

type Plain = Record<string, unknown>;

/** Lists whose order does not matter. */
const SETS = new Set([
  "mounts",
  "capAdd",
  "capDrop",
  "aliases",
  "ulimits",
  "ports",
  "secrets",
  "configs",
  "networks",
]);
/** Maps in which a key with an empty value counts. */
const MAPS = new Set(["labels", "sysctls", "options", "driverOptions", "volumeOptions", "volumeLabels"]);
/** The API names of fields whose name is not simply the capitalized stored name. */
const API_NAMES: Record<string, string> = {
  task: "TaskTemplate",
  container: "ContainerSpec",
  limits: "Resources.Limits",
  reservations: "Resources.Reservations",
  restart: "RestartPolicy",
  update: "UpdateConfig",
  rollback: "RollbackConfig",
  endpoint: "EndpointSpec",
  capAdd: "CapabilityAdd",
  capDrop: "CapabilityDrop",
  dns: "DNSConfig",
  tty: "TTY",
  sent: "SentFiles",
};
const DEFAULT_RESTART_DELAY_MS = 5_000;
const DEFAULT_MONITOR_MS = 5_000;

/** The API names of the fields in which two specs differ semantically. Revisions of secrets and configs are ignored. */
export function specDifferences(a: ServiceSpec, b: ServiceSpec): string[] {
  return compare(canonical(normalizeSpec(a)), canonical(normalizeSpec(b)), []);
}

/** A part of a task's spec that a comparison can ignore. `revisions` are those of secrets and configs. */
export type TaskPart = "placement" | "restart" | "forceUpdate" | "credentials" | "revisions";

/** The parts that the managers apply to running tasks, since they do not affect the container. */
export const MANAGED_PARTS: readonly TaskPart[] = ["placement", "restart"];

/** Whether two task specs mean the same, apart from the `ignored` parts. A spec must not be modified afterwards. */
export function isSameTask(a: TaskSpec, b: TaskSpec, ignored: readonly TaskPart[] = []): boolean {
  if (a === b) return true;
  const others = partsOf(b);
  return [...partsOf(a)].every(
    ([part, text]) => text === others.get(part) || ignored.some((each) => each === part),
  );
}

/** Whether tasks of the two specs run the same program in the same way, even if an update between them was forced. */
export function isSameContainer(a: TaskSpec, b: TaskSpec): boolean {
  return isSameTask(a, b, [...MANAGED_PARTS, "forceUpdate"]);
}

const partCache = new WeakMap<TaskSpec, Map<string, string | undefined>>();

function partsOf(task: TaskSpec): Map<string, string | undefined> {
  return partCache.getOrInsertComputed(task, () => {
    const { placement, restart, forceUpdate, ...rest } = normalizeTask(task);
    const { registryAuth: credentials, secrets, configs } = task.container;
    const revisions = [secrets, configs].map((refs) => refs.map((ref) => `${ref.id} ${ref.revision}`).sort());
    const parts = { placement, restart, forceUpdate, credentials, revisions, rest };
    return new Map(Object.entries(parts).map(([part, value]) => [part, JSON.stringify(canonical(value))]));
  });
}

/** Drops explicit defaults and other details that only reflect how a client wrote the spec. */
function normalizeSpec(given: ServiceSpec): Plain {
  const { name, labels, task, mode, update, rollback, endpoint, ...rest } = withRequestedPorts(given);
  return {
    ...rest,
    absentSections: undefined,
    emptySections: undefined,
    imageByTag: undefined,
    mayEnd: undefined,
    rolledBackFrom: undefined,
    name,
    // ignore the implied-job label by always setting it; the mode is compared anyway
    labels: { ...labels, ...labelsFor({ isImpliedJob: true }) },
    mode: mode && { [mode.$case]: { ...mode.value, given: true } },
    // a deployment has other defaults than `service update`, so an order, action or monitoring period counts once it is stated
    update: update && { ...update, parallelism: omitDefault("1", `${update.parallelism}`) },
    rollback: rollback && {
      ...rollback,
      parallelism: omitDefault("1", `${rollback.parallelism}`),
      failureAction: omitDefault("pause", rollback.failureAction),
      monitor: omitDefault(DEFAULT_MONITOR_MS, rollback.monitor),
      order: omitDefault("stop-first", rollback.order),
    },
    endpoint: {
      mode: omitDefault("vip", endpoint?.mode),
      ports: endpoint?.ports.map((port) => ({
        ...port,
        protocol: omitDefault("tcp", port.protocol),
        publishMode: omitDefault("ingress", port.publishMode),
        ipv6: port.ipv6?.toString(),
      })),
    },
    task: normalizeTask(task),
  };
}

function normalizeTask(task: TaskSpec): Plain {
  const { container, restart, placement, members } = task;
  const byName = (refs: { name: string; file: unknown }[]) => refs.map(({ name, file }) => ({ name, file }));
  const hasDelay = restart !== undefined && (restart.delaySet || restart.delay > 0);
  const { stopGracePeriod: grace, stopGracePeriodNanos: graceNanos } = container;
  return {
    ...task,
    runtime: undefined,
    members: members && { ...members, given: true },
    placement: { ...placement, imagePlatforms: undefined },
    restart: {
      ...restart,
      condition: omitDefault("any", restart?.condition),
      delay: hasDelay && restart.delay !== DEFAULT_RESTART_DELAY_MS && `${restart.delay}`,
      delaySet: undefined,
    },
    container: {
      ...container,
      // the last value of a name wins
      env: [...new Map(container.env.map((entry) => [entry.split("=", 1)[0], entry])).values()].sort(),
      registryAuth: undefined,
      init: container.init?.toString(),
      stopGracePeriod:
        omitDefault(DEFAULT_GRACE_SECONDS * 1_000, grace) || (!grace && graceNanos === 0 && "0"),
      runOptions: container.runOptions && {
        ...container.runOptions,
        memorySwappiness: container.runOptions.memorySwappiness?.toString(),
      },
      secrets: byName(container.secrets),
      configs: byName(container.configs),
    },
  };
}

const omitDefault = <T>(byDefault: T, value: T) => (value === byDefault ? undefined : value);

/** Removes empty values and sorts keys. The items of lists stay, also empty ones. */
function canonical(value: unknown, key = ""): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => JSON.stringify(canonical(item)) ?? "");
    if (items.length === 0) return undefined;
    return SETS.has(key) ? items.sort() : items;
  }
  if (!isObject(value)) return value || undefined;
  if (MAPS.has(key)) return canonical(Object.entries(value).sort());
  const entries = Object.keys(value)
    .sort()
    .map((name) => [name, canonical(value[name], name)])
    .filter(([, inner]) => inner !== undefined);
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

/** The paths at which the values differ, at most three keys long. */
function compare(a: unknown, b: unknown, path: string[]): string[] {
  if (JSON.stringify(a) === JSON.stringify(b)) return [];
  const [left, right] = [a ?? {}, b ?? {}];
  const isOtherMode =
    path.length === 1 && path[0] === "mode" && `${Object.keys(left)}` !== `${Object.keys(right)}`;
  if (!isObject(left) || !isObject(right) || path.length === 3 || isOtherMode)
    return [path.map((key) => API_NAMES[key] ?? key.charAt(0).toUpperCase() + key.slice(1)).join(".")];
  const keys = new Set([...Object.keys(left), ...Object.keys(right)]);
  return [...keys].flatMap((key) => compare(left[key], right[key], [...path, key]));
}

/** The spec as it was requested: ports that the service is still waiting for appear as published. */
export function withRequestedPorts(spec: ServiceSpec): ServiceSpec {
  if (!spec.endpoint?.ports.some(({ awaitedPort }) => awaitedPort)) return spec;
  const ports = spec.endpoint.ports.map((port) => ({
    ...port,
    publishedPort: port.awaitedPort || port.publishedPort,
    awaitedPort: undefined,
  }));
  return { ...spec, endpoint: { ...spec.endpoint, ports } };
}
