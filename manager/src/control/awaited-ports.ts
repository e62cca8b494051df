import type { PortConfig, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { findPortClash, isIngress, type StoreView, stackOf } from "../state/store/mod.ts";

/**
 * Lets an updated service await ports that another service of its stack publishes: `docker stack deploy` updates the services
 * of a changed file one after the other, also those that exchange ports. The loop `awaited ports` publishes them.
 */
export function withAwaitedPorts(
  id: string,
  spec: ServiceSpec,
  view: StoreView,
): { spec: ServiceSpec; warnings: string[] } {
  const stack = stackOf({ spec });
  if (!stack || !spec.endpoint) return { spec, warnings: [] };
  const { endpoint } = spec;
  const warnings: string[] = [];
  const ports = endpoint.ports.map((port): PortConfig => {
    if (!isIngress(port)) return port;
    const alone = { ...spec, endpoint: { ...endpoint, ports: [port] } };
    const clash = findPortClash(view.services(), id, alone, { ingressOnly: false });
    const owner = clash && view.serviceByName(clash.service);
    if (!clash || stackOf(owner) !== stack) return port;
    warnings.push(
      `${spec.name} publishes port ${clash.port} as soon as service ${clash.service} of the same stack releases it`,
    );
    return { ...port, publishedPort: 0, awaitedPort: clash.port };
  });
  return { spec: { ...spec, endpoint: { ...endpoint, ports } }, warnings };
}
