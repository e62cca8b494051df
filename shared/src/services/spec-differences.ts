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
/** The names in the API of the fields whose names there are not just capitalized. */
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

/** The fields in which two specs mean something else, by their names in the API. Revisions of secrets and configs do not count. */
export function specDifferences(a: ServiceSpec, b: ServiceSpec): string[] {
  return compare(canonical(meaningOf(a)), canonical(meaningOf(b)), []);
}

/** The spec without what only says how a client has written it. */
function meaningOf(given: ServiceSpec): Plain {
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
    // whether a job is implied makes no difference: the mode tells the same
    labels: entriesOf({ ...labels, ...labelsFor({ isImpliedJob: true }) }),
    mode: mode && { [mode.$case]: { ...mode.value, given: true } },
    update: updateMeaning(update),
    rollback: updateMeaning(rollback),
    endpoint: {
      mode: unless("vip", endpoint?.mode),
      ports: endpoint?.ports.map((port) => ({
        ...port,
        protocol: unless("tcp", port.protocol),
        publishMode: unless("ingress", port.publishMode),
      })),
    },
    task: {
      ...task,
      runtime: undefined,
      placement: { ...placement, imagePlatforms: undefined },
      restart: {
        ...restart,
        condition: unless("any", restart?.condition),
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

/** A label with an empty value is still a label. */
const entriesOf = (labels: Record<string, string>) =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .sort();
const unless = <T>(byDefault: T, value: T) => (value === byDefault ? undefined : value);

function updateMeaning(config: ServiceSpec["update"]): Plain | undefined {
  return (
    config && {
      ...config,
      parallelism: unless("1", `${config.parallelism}`),
      failureAction: unless("pause", config.failureAction),
      monitor: unless(DEFAULT_MS, config.monitor),
      order: unless("stop-first", config.order),
    }
  );
}

/** Removes empty values and sorts keys. The items of lists stay, also empty ones. */
function canonical(value: unknown, key = ""): unknown {
  if (Array.isArray(value)) {
    const items = value.map((item) => JSON.stringify(canonical(item)) ?? "");
    return items.length === 0 ? undefined : SETS.has(key) ? items.sort() : items;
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

/** The spec as it was requested, with the ports that the service still awaits as published ones. */
export function withRequestedPorts(spec: ServiceSpec): ServiceSpec {
  if (!spec.endpoint?.ports.some(({ awaitedPort }) => awaitedPort)) return spec;
  const ports = spec.endpoint.ports.map((port) => ({
    ...port,
    publishedPort: port.awaitedPort || port.publishedPort,
    awaitedPort: undefined,
  }));
  return { ...spec, endpoint: { ...spec.endpoint, ports } };
}
