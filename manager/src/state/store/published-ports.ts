import type { PortConfig, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";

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
 * Finds a port of `spec` that another service already publishes. The routing mesh needs a port on every node, so an
 * ingress port clashes with any other; two host-mode ports do not clash, as the scheduler separates their tasks.
 *
 * `ingressOnly` ignores host-mode ports. The store has to: earlier releases apply entries in which an ingress port
 * meets a host-mode port, so refusing them would make the replicas of neighbouring releases differ. `Control` therefore
 * checks all ports on the leader, one request at a time.
 */
export function findPortClash(
  services: Iterable<Service>,
  serviceId: string,
  spec: ServiceSpec,
  { ingressOnly }: { ingressOnly: boolean },
): PortClash | undefined {
  const fixed = (spec.endpoint?.ports ?? []).filter(({ publishedPort }) => publishedPort !== 0);
  const ingress = new Set(fixed.filter(isIngress).map(portName));
  const all = ingressOnly ? ingress : new Set(fixed.map(portName));
  if (all.size === 0) return undefined;
  for (const other of services) {
    if (other.id === serviceId) continue;
    const used = other.ports.length > 0 ? other.ports : (other.spec?.endpoint?.ports ?? []);
    const port = used.find((port) =>
      isIngress(port) ? all.has(portName(port)) : !ingressOnly && ingress.has(portName(port)),
    );
    if (port) return { port: port.publishedPort, service: other.spec?.name ?? other.id };
  }
  return undefined;
}

/** The port with its protocol: `80/tcp`. */
export function portName({ publishedPort, protocol }: PortConfig): string {
  return `${publishedPort}/${protocol}`;
}
