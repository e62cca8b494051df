import { existsSync, readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { isContainerInterface } from "@creel/shared/container-interfaces";
import type { NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import { canonicalAddress, isPublic } from "@creel/shared/public-address";
import { machineAddresses } from "./addresses.ts";

const IPV6_TABLE = "/proc/net/if_inet6";
/** IFA_F_TEMPORARY, IFA_F_DADFAILED, IFA_F_DEPRECATED and IFA_F_TENTATIVE */
const UNSTABLE = 0x01 | 0x08 | 0x20 | 0x40;

/** The public addresses of this machine's interfaces. */
export function publicAddresses(): Pick<NodeDescription, "publicIpv4" | "publicIpv6"> {
  return {
    publicIpv4: machineAddresses().find(isPublic),
    publicIpv6: existsSync(IPV6_TABLE) ? stableIpv6(readFileSync(IPV6_TABLE, "utf8")) : undefined,
  };
}

/** The IPv6 addresses at which other machines can reach this one, from anywhere or from a private network. */
export function ipv6Addresses(): string[] {
  return Object.entries(networkInterfaces())
    .flatMap(([name, addresses = []]) => (isContainerInterface(name) ? [] : addresses))
    .filter(({ family, internal, scopeid }) => family === "IPv6" && !internal && !scopeid)
    .map(({ address }) => canonicalAddress(address) ?? address);
}

/** The lowest global address in the kernel's table that is neither temporary nor a container network's. */
export function stableIpv6(table: string): string | undefined {
  for (const line of table.split("\n").sort()) {
    const [hex = "", , , , flags = "", name = ""] = line.split(/\s+/);
    const isStable = (Number.parseInt(flags, 16) & UNSTABLE) === 0;
    if (/^[23]/.test(hex) && isStable && name !== "lo" && !isContainerInterface(name))
      return canonicalAddress(hex.replace(/.{4}(?=.)/g, "$&:"));
  }
  return undefined;
}
