import type { PortConfig, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isIngress, portName, type StoreView } from "../../../state/store/mod.ts";

const FIRST_PORT = 30_000;
const LAST_PORT = 32_767;

/** The published ports of all services, by number and protocol. */
export class PortPool {
  private readonly view: StoreView;
  private taken: Set<string> | undefined;

  constructor(view: StoreView) {
    this.view = view;
  }

  /**
   * The ports of the service, with free numbers for ingress ports that have none; allocated numbers are kept. Undefined
   * if no port is free.
   */
  portsOf(service: Service): PortConfig[] | undefined {
    const previous = [...service.ports];
    const ports: PortConfig[] = [];
    for (const port of service.spec?.endpoint?.ports ?? []) {
      if (port.awaitedPort) continue;
      if (!isIngress(port) || port.publishedPort !== 0) {
        ports.push(port);
        continue;
      }
      const reused = previous.findIndex(
        (other) =>
          isIngress(other) &&
          other.targetPort === port.targetPort &&
          other.protocol === port.protocol &&
          isAuto(other),
      );
      const publishedPort =
        reused >= 0 ? previous.splice(reused, 1)[0]!.publishedPort : this.take(port.protocol);
      if (publishedPort === undefined) return undefined;
      ports.push({ ...port, publishedPort });
    }
    return ports.map((port) => {
      const ipv6 = port.ipv6 ?? this.servesIpv6(service, port);
      return ipv6 === undefined ? port : { ...port, ipv6 };
    });
  }

  /**
   * Whether a port serves IPv6 by default. An existing port keeps its setting. A new port does, unless the service has ports
   * from an earlier release: their firewall rules may cover only IPv4, so no update or rollback may expose them on IPv6.
   */
  private servesIpv6({ ports }: Service, port: PortConfig): boolean | undefined {
    const existing = ports.find(
      ({ publishedPort, protocol }) => publishedPort === port.publishedPort && protocol === port.protocol,
    );
    if (existing) return existing.ipv6;
    return ports.some(({ ipv6 }) => ipv6 === undefined) ? undefined : true;
  }

  private take(protocol: string): number | undefined {
    this.taken ??= this.read();
    for (let port = FIRST_PORT; port <= LAST_PORT; port++) {
      const key = `${port}/${protocol}`;
      if (this.taken.has(key)) continue;
      this.taken.add(key);
      return port;
    }
    return undefined;
  }

  private read(): Set<string> {
    const all = this.view
      .services()
      .flatMap(({ ports, spec }) => [...ports, ...(spec?.endpoint?.ports ?? [])]);
    return new Set(all.map(portName));
  }
}

function isAuto(port: PortConfig): boolean {
  return port.publishedPort >= FIRST_PORT && port.publishedPort <= LAST_PORT;
}
