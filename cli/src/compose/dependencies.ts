import type { Dependency, Model, Service } from "./model.ts";

/** The service of the stack that `service:NAME` or `container:NAME` means; undefined for other values. */
export function referencedService(
  value: string | undefined,
  services: Model["services"],
): string | undefined {
  const [, kind, name] = /^(service|container):(.+)$/.exec(value ?? "") ?? [];
  if (kind === "service") return name;
  if (name === undefined) return undefined;
  const named = Object.entries(services).find(([, each]) => each.container_name === name)?.[0];
  return named ?? (Object.hasOwn(services, name) ? name : undefined);
}

/** An entry of `volumes_from`: `SERVICE[:ro]` or `container:NAME[:ro]`. */
export function volumesSource(
  entry: string,
  services: Model["services"],
): { service: string | undefined; readOnly: boolean } {
  const name = entry.replace(/:r[ow]$/, "");
  return {
    service: referencedService(name.includes(":") ? name : `service:${name}`, services),
    readOnly: entry.endsWith(":ro"),
  };
}

/** The keys by which a service can share a namespace of another one. */
export const JOINING_KEYS = ["network_mode", "pid", "ipc"] as const;
type Join = [key: (typeof JOINING_KEYS)[number], service: string];

/** The services whose namespaces `service` joins, each with the compose key that says so. Cyclic joins are omitted. */
export function joinedBy(service: Service, services: Model["services"]): Join[] {
  const named = (each: Service) =>
    JOINING_KEYS.flatMap((key): Join[] => {
      const other = referencedService(each[key], services);
      return other !== undefined && Object.hasOwn(services, other) ? [[key, other]] : [];
    });
  const next = (each: Service) => named(each).map(([, name]) => name);
  return named(service).filter(([, name]) => !isReachable(service, name, services, next));
}

function isReachable(
  service: Service,
  from: string,
  services: Model["services"],
  next: (service: Service) => Iterable<string>,
): boolean {
  const reached = new Set([from]);
  for (const each of reached) for (const other of next(services[each]!)) reached.add(other);
  return [...reached].some((each) => services[each] === service);
}

/** The services that `service` waits for, excluding dependency cycles. */
export function dependenciesOf(service: Service, services: Model["services"]): Map<string, Dependency> {
  const found = declaredDependencies(service, services);
  for (const name of cyclicDependencies(service, services)) found.delete(name);
  return found;
}

/** Services that this one depends on, and that in turn depend on it. Stack files for Swarm have such cycles. */
export function cyclicDependencies(service: Service, services: Model["services"]): string[] {
  const next = (each: Service) => declaredDependencies(each, services).keys();
  const joined = joinedBy(service, services).map(([, name]) => name);
  return [...next(service)].filter(
    (name) => !joined.includes(name) && isReachable(service, name, services, next),
  );
}

/** A service's `depends_on`, and the services that it links to, or whose volumes or namespaces it uses. */
function declaredDependencies(service: Service, services: Model["services"]): Map<string, Dependency> {
  const found = new Map<string, Dependency>();
  for (const link of service.links ?? []) found.set(link.split(":")[0], {});
  for (const entry of service.volumes_from ?? []) found.set(volumesSource(entry, services).service ?? "", {});
  for (const [name, dependency] of Object.entries(service.depends_on ?? {})) found.set(name, dependency);
  for (const [, name] of joinedBy(service, services)) found.set(name, { ...found.get(name), restart: true });
  return new Map([...found].filter(([name]) => Object.hasOwn(services, name)));
}

/** These services and their transitive dependencies. `requiredOnly` omits optional dependencies. */
export function withDependencies(
  names: string[],
  services: Model["services"],
  { requiredOnly = false } = {},
): Set<string> {
  const found = new Set(names);
  for (const name of found)
    for (const [other, { required }] of declaredDependencies(services[name]!, services))
      if (required !== false || !requiredOnly) found.add(other);
  return found;
}
