import type { PortConfig, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { findPortClash, isIngress, type StoreView, stackOf } from "../state/store/mod.ts";
import type { AdjustedSpec } from "./proposal.ts";

/**
 * Defers publishing a port that another service of the same stack still holds. `docker stack deploy` updates services one by
 * one, even if they swap ports. The `awaited ports` loop publishes the port once it is free.
 */
export function withAwaitedPorts(id: string, spec: ServiceSpec, view: StoreView): AdjustedSpec {
  const stack = stackOf({ spec });
  if (!stack || !spec.endpoint) return { spec, warnings: [] };
  const { endpoint } = spec;
  const warnings: string[] = [];
  const ports = endpoint.ports.map((port): PortConfig => {
    if (!isIngress(port)) return port;
    const singlePortSpec = { ...spec, endpoint: { ...endpoint, ports: [port] } };
    const clash = findPortClash(view.services(), id, singlePortSpec, {
      ingressOnly: false,
      view,
    });
    const owner = clash && view.serviceByName(clash.service);
    if (!clash || stackOf(owner) !== stack) return port;
    warnings.push(
      `${spec.name} publishes port ${clash.port} as soon as service ${clash.service} of the same stack releases it`,
    );
    return { ...port, publishedPort: 0, awaitedPort: clash.port };
  });
  return { spec: { ...spec, endpoint: { ...endpoint, ports } }, warnings };
}
