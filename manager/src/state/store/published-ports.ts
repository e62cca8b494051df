import { nodesWithout, PORT_ADDRESSES, requireFeatures } from "@creel/shared/features";
import type { Node, PortConfig, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { HostPorts } from "@creel/shared/host-ports";

/** Whether the port is published through the routing mesh on every node; otherwise only where a task runs (host mode). */
export function isIngress(port: PortConfig): boolean {
  return port.publishMode !== "host";
}

/** The part of the published ports that tasks are created with: host-mode ports, and whether to join the ingress network. */
export function taskPorts(ports: PortConfig[]): { host: PortConfig[]; ingress: boolean } {
  // ignore `ipv6`: earlier releases do not store it, so redeploying an unchanged file would otherwise replace the tasks
  const host = ports.filter((port) => !isIngress(port)).map(({ ipv6: _, ...port }) => port);
  return { host, ingress: host.length < ports.length };
}

/** A published port that another service already uses: the parameters of the error `published_port_taken`. */
export interface PortClash extends Record<string, string | number> {
  port: number;
  service: string;
}

/**
 * Finds a port of `spec` that another service already publishes on the same address. The routing mesh needs a port on every node, so an
 * ingress port clashes with any other; two host-mode ports do not clash, as the scheduler separates their tasks.
 *
 * `ingressOnly` ignores host-mode ports. The store has to: earlier releases apply entries in which an ingress port
 * meets a host-mode port, so refusing them would make the replicas of neighbouring releases differ. The leader therefore
 * checks all ports. For the same reason, and since such nodes would mix the two
 * services, a number belongs to all addresses while one of the `nodes` runs a release before 0.7.0.
 */
export function findPortClash(
  services: Iterable<Service>,
  serviceId: string,
  spec: ServiceSpec,
  { ingressOnly, nodes }: { ingressOnly: boolean; nodes: Iterable<Node> },
): PortClash | undefined {
  const fixed = (spec.endpoint?.ports ?? []).filter(({ publishedPort }) => publishedPort !== 0);
  const ingress = new HostPorts(fixed.filter(isIngress));
  const all = ingressOnly ? ingress : new HostPorts(fixed);
  if (fixed.length === 0) return undefined;
  const clashes = (own: HostPorts, port: PortConfig): boolean =>
    own.conflictsWith(port) || (own.hasNumber(port) && nodesWithout(PORT_ADDRESSES, [...nodes]).length > 0);
  for (const other of services) {
    if (other.id === serviceId) continue;
    const requested = other.spec?.endpoint?.ports ?? [];
    // right after an update, the allocated ports are still those of the previous spec
    const used = ingressOnly && other.ports.length > 0 ? other.ports : [...other.ports, ...requested];
    const port = used.find((port) =>
      isIngress(port) ? clashes(all, port) : !ingressOnly && clashes(ingress, port),
    );
    if (port) return { port: port.publishedPort, service: other.spec?.name ?? other.id };
  }
  return undefined;
}

/** The clash that keeps a request from publishing its ports. Throws if only the release of some nodes is in the way. */
export function checkPortClash(
  services: Service[],
  serviceId: string,
  spec: ServiceSpec,
  nodes: Node[],
): PortClash | undefined {
  if (!findPortClash(services, serviceId, spec, { ingressOnly: false, nodes })) return undefined;
  const clash = findPortClash(services, serviceId, spec, { ingressOnly: false, nodes: [] });
  if (!clash) requireFeatures([PORT_ADDRESSES], nodes);
  return clash;
}

/** The port with its protocol: `80/tcp`. */
export function portName({ publishedPort, protocol }: PortConfig): string {
  return `${publishedPort}/${protocol}`;
}
