// A published port belongs to a host address. Two ports with one number and protocol conflict only if they share an address.

import type { PortConfig } from "../gen/creel/cluster/v1/objects.ts";

/** Where a port is published. */
export interface HostPort {
  publishedPort: number;
  /** Default: tcp. */
  protocol?: string | undefined;
  /** In canonical form. Default: all addresses. */
  hostIp?: string | undefined;
}

/** Whether a port's address means more than one address of the node. */
export function isWildcard(hostIp = ""): boolean {
  return hostIp === "" || hostIp === "0.0.0.0" || hostIp === "::";
}

/** Whether a service's allocated port is published on IPv6. One for IPv4 only still answers on `::1`. */
export function isOpenOnIpv6(
  { hostIp, ipv6, publishMode }: Pick<PortConfig, "hostIp" | "ipv6" | "publishMode">,
  ingressHasIpv6: boolean,
): boolean {
  if (hostIp !== "") return hostIp.includes(":");
  return ipv6 === true || (ingressHasIpv6 && publishMode !== "host");
}

/** `8080/tcp`, `127.0.0.1:8080/tcp` or `[::1]:8080/tcp`. */
export function hostPortName(port: HostPort): string {
  const { hostIp = "" } = port;
  if (isWildcard(hostIp)) return numberOf(port);
  return `${hostIp.includes(":") ? `[${hostIp}]` : hostIp}:${numberOf(port)}`;
}

function numberOf({ publishedPort, protocol }: HostPort): string {
  return `${publishedPort}/${protocol || "tcp"}`;
}

/** The ports that are in use. A port may be added several times. */
export class HostPorts {
  /** By number, how often each address is used; the empty one stands for all. */
  readonly #used = new Map<string, Map<string, number>>();

  constructor(ports: Iterable<HostPort> = []) {
    for (const port of ports) this.add(port);
  }

  /** Removes the port with `count` -1. */
  add(port: HostPort, count: 1 | -1 = 1): void {
    const [number, address] = [numberOf(port), addressOf(port)];
    const addresses = this.#used.get(number) ?? new Map<string, number>();
    const uses = (addresses.get(address) ?? 0) + count;
    if (uses > 0) addresses.set(address, uses);
    else addresses.delete(address);
    if (addresses.size > 0) this.#used.set(number, addresses);
    else this.#used.delete(number);
  }

  /** Whether its number is in use on any address. */
  hasNumber(port: HostPort): boolean {
    return this.#used.has(numberOf(port));
  }

  conflictsWith(port: HostPort): boolean {
    const [addresses, address] = [this.#used.get(numberOf(port)), addressOf(port)];
    return addresses !== undefined && (address === "" || addresses.has("") || addresses.has(address));
  }
}

function addressOf({ hostIp = "" }: HostPort): string {
  return isWildcard(hostIp) ? "" : hostIp;
}

/** The first port that conflicts with an earlier one. A port without a number conflicts with none. */
export function firstConflict<T extends HostPort>(ports: T[]): T | undefined {
  const used = new HostPorts();
  return ports.find((port) => {
    if (port.publishedPort === 0) return false;
    const hasConflict = used.conflictsWith(port);
    used.add(port);
    return hasConflict;
  });
}
