import type { ServiceSpec } from "../gen/creel/cluster/v1/objects.ts";
import { labelsFor } from "../policy/facts.ts";
import { isObject } from "../util/objects.ts";

type Plain = Record<string, unknown>;

/** Lists whose order does not matter. */
const SETS = new Set([
  "mounts",
  "env",
  "capAdd",
  "capDrop",
  "aliases",
  "ulimits",
  "ports",
  "secrets",
  "configs",
  "networks",
]);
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
const DEFAULT_MS = 5_000;

/** The API names of the fields in which two specs differ semantically. Revisions of secrets and configs are ignored. */
export function specDifferences(a: ServiceSpec, b: ServiceSpec): string[] {
  return compare(canonical(normalizeSpec(a)), canonical(normalizeSpec(b)), []);
}

/** Drops explicit defaults and other details that only reflect how a client wrote the spec. */
function normalizeSpec(given: ServiceSpec): Plain {
  const { name, labels, task, mode, update, rollback, endpoint, ...rest } = withRequestedPorts(given);
  const { container, restart, placement } = task;
  const byName = (refs: { name: string; file: unknown }[]) => refs.map(({ name, file }) => ({ name, file }));
  const hasDelay = restart !== undefined && (restart.delaySet || restart.delay > 0);
  return {
    ...rest,
    absentSections: undefined,
    emptySections: undefined,
    imageByTag: undefined,
    mayEnd: undefined,
    rolledBackFrom: undefined,
    name,
    // ignore the implied-job label by always setting it; the mode is compared anyway
    labels: entriesOf({ ...labels, ...labelsFor({ isImpliedJob: true }) }),
    mode: mode && { [mode.$case]: { ...mode.value, given: true } },
    update: normalizeUpdateConfig(update),
    rollback: normalizeUpdateConfig(rollback),
    endpoint: {
      mode: omitDefault("vip", endpoint?.mode),
      ports: endpoint?.ports.map((port) => ({
        ...port,
        protocol: omitDefault("tcp", port.protocol),
        publishMode: omitDefault("ingress", port.publishMode),
      })),
    },
    task: {
      ...task,
      runtime: undefined,
      placement: { ...placement, imagePlatforms: undefined },
      restart: {
        ...restart,
        condition: omitDefault("any", restart?.condition),
        delay: hasDelay && restart.delay !== DEFAULT_MS && `${restart.delay}`,
        delaySet: undefined,
      },
      container: {
        ...container,
        labels: entriesOf(container.labels),
        registryAuth: undefined,
        init: container.init?.toString(),
        stopGracePeriod: container.stopGracePeriod || (container.stopGracePeriodNanos === 0 && "0"),
        runOptions: container.runOptions && {
          ...container.runOptions,
          memorySwappiness: container.runOptions.memorySwappiness?.toString(),
        },
        secrets: byName(container.secrets),
        configs: byName(container.configs),
      },
    },
  };
}

/** Encodes labels as strings, so that `canonical` does not drop those with empty values. */
const entriesOf = (labels: Record<string, string>) =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .sort();
const omitDefault = <T>(byDefault: T, value: T) => (value === byDefault ? undefined : value);

function normalizeUpdateConfig(config: ServiceSpec["update"]): Plain | undefined {
  return (
    config && {
      ...config,
      parallelism: omitDefault("1", `${config.parallelism}`),
      failureAction: omitDefault("pause", config.failureAction),
      monitor: omitDefault(DEFAULT_MS, config.monitor),
      order: omitDefault("stop-first", config.order),
    }
  );
}

/** Removes empty values and sorts keys. The items of lists stay, also empty ones. */
function canonical(value: unknown, key = ""): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => JSON.stringify(canonical(item)) ?? "");
    if (items.length === 0) return undefined;
    return SETS.has(key) ? items.sort() : items;
  }
  if (!isObject(value)) return value || undefined;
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
