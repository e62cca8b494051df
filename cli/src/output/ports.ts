import type { PortConfig } from "@creel/shared/api/services";

/** A version of IP. */
export type AddressFamily = "IPv4" | "IPv6";

/** The host address that a published port is bound to, or `*` for all. */
export function addressOf({ HostIP }: PortConfig): string {
  if (!HostIP) return "*";
  return HostIP.includes(":") ? `[${HostIP}]` : HostIP;
}

/** Where a port of a service's `Endpoint` is open. Undefined if the daemon does not say, as dockerd. */
export function familiesOf({ HostIP, IPv6 }: PortConfig): AddressFamily[] | undefined {
  if (HostIP) return [HostIP.includes(":") ? "IPv6" : "IPv4"];
  if (typeof IPv6 !== "boolean") return undefined;
  return IPv6 ? ["IPv4", "IPv6"] : ["IPv4"];
}
