import type { PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import { addressesOf, addressSet, ofType } from "./addresses.ts";
import type { NodeHealth } from "./health.ts";

/**
 * Computes the addresses that a host's records should contain.
 *
 * Candidates are ranked in tiers by node health, and the A records come from the best tier that has any. The last tier is the
 * current records, so a host never loses all its A records. AAAA records never come from a worse tier than the A records. They
 * may therefore all be removed, and visitors then reach the healthier nodes over IPv4.
 */
export function desiredAddresses(
  health: NodeHealth[],
  host: Pick<PublishedHost, "isPrivate" | "addresses">,
): string[] {
  const all = (state: NodeHealth["state"]): string[] =>
    health.filter((each) => each.state === state).flatMap(({ node }) => addressesOf(node, host));
  const published = (state: NodeHealth["state"]): string[] =>
    all(state).filter((address) => host.addresses.includes(address));
  const tiers = [
    [...all("ready"), ...published("recovering"), ...published("unknown")],
    all("recovering"),
    all("impaired"),
    published("leaving"),
    all("leaving"),
    host.addresses,
  ];
  const rank = tiers.findIndex((each) => ofType(each, "A").length > 0);
  const ipv6Tiers = rank < 0 ? tiers : tiers.slice(0, rank + 1);
  const ipv6 = ipv6Tiers.map((each) => ofType(each, "AAAA")).find((each) => each.length > 0) ?? [];
  return addressSet([...ofType(tiers[rank] ?? [], "A"), ...ipv6]);
}
