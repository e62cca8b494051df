import type { Dependency, Model, Service } from "./model.ts";

/** The service of the stack that `service:NAME` or `container:NAME` means; undefined for other values. */
export function referencedService(
  value: string | undefined,
  services: Model["services"],
): string | undefined {
  const [, kind, name] = /^(service|container):(.+)$/.exec(value ?? "") ?? [];
  if (kind === "service") return name;
  if (name === undefined) return undefined;
  const named = Object.keys(services).find((key) => services[key]!.container_name === name);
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

/** The services whose namespaces a service shares, by its key. */
export function joinedBy(
  service: Service,
  services: Model["services"],
): [key: "network_mode" | "pid" | "ipc", service: string][] {
  return (["network_mode", "pid", "ipc"] as const).flatMap((key) => {
    const other = referencedService(service[key], services);
    return other === undefined ? [] : [[key, other] as [typeof key, string]];
  });
}

/** What a service waits for. */
export function dependenciesOf(service: Service, services: Model["services"]): Map<string, Dependency> {
  const found = declaredDependencies(service, services);
  for (const name of startedTogether(service, services)) found.delete(name);
  return found;
}

/** Services that this one only wants to have started, and that in turn depend on it. Stack files for Swarm have such cycles. */
export function startedTogether(service: Service, services: Model["services"]): string[] {
  const leadsBack = (name: string) => {
    const reached = new Set([name]);
    for (const each of reached)
      for (const other of declaredDependencies(services[each]!, services).keys()) reached.add(other);
    return [...reached].some((each) => services[each] === service);
  };
  return [...declaredDependencies(service, services)]
    .filter(
      ([name, { condition = "service_started", restart }]) =>
        condition === "service_started" && !restart && leadsBack(name),
    )
    .map(([name]) => name);
}

/** A service's `depends_on`, and the services that it links to, or whose volumes or namespaces it uses. */
function declaredDependencies(service: Service, services: Model["services"]): Map<string, Dependency> {
  const found = new Map<string, Dependency>();
  for (const link of service.links ?? []) found.set(link.split(":")[0]!, {});
  for (const entry of service.volumes_from ?? []) found.set(volumesSource(entry, services).service ?? "", {});
  for (const [name, dependency] of Object.entries(service.depends_on ?? {})) found.set(name, dependency);
  for (const [, name] of joinedBy(service, services)) found.set(name, { ...found.get(name), restart: true });
  return new Map([...found].filter(([name]) => Object.hasOwn(services, name)));
}

/** These services, and all that they wait for. */
export function withDependencies(names: string[], services: Model["services"]): Set<string> {
  const found = new Set(names);
  for (const name of found)
    for (const other of declaredDependencies(services[name]!, services).keys()) found.add(other);
  return found;
}

/** Services that wait for each other, with the first one again at the end; undefined if there are none. */
export function findCycle(services: Model["services"]): string[] | undefined {
  const free = new Set<string>();
  const visit = (name: string, chain: string[]): string[] | undefined => {
    if (chain.includes(name)) return [...chain.slice(chain.indexOf(name)), name];
    if (free.has(name)) return undefined;
    for (const other of dependenciesOf(services[name]!, services).keys()) {
      const cycle = visit(other, [...chain, name]);
      if (cycle) return cycle;
    }
    free.add(name);
    return undefined;
  };
  return Object.keys(services).reduce<string[] | undefined>(
    (cycle, name) => cycle ?? visit(name, []),
    undefined,
  );
}
