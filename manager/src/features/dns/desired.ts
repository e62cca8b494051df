import type { PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import { addressesOf, addressSet, ofType } from "./addresses.ts";
import type { NodeHealth } from "./health.ts";

/**
 * The addresses that a host should have in place of its present ones. Without a ready node, the next best that runs is taken,
 * and without any, nothing changes. Only AAAA records can all go: visitors then use the better nodes' A records.
 */
export function desiredAddresses(
  health: NodeHealth[],
  host: Pick<PublishedHost, "isPrivate" | "addresses">,
): string[] {
  const all = (state: NodeHealth["state"]): string[] =>
    health.filter((each) => each.state === state).flatMap(({ node }) => addressesOf(node, host));
  const present = (state: NodeHealth["state"]): string[] =>
    all(state).filter((address) => host.addresses.includes(address));
  const choices = [
    [...all("ready"), ...present("recovering"), ...present("unknown")],
    all("recovering"),
    all("impaired"),
    present("leaving"),
    all("leaving"),
    host.addresses,
  ];
  const rank = choices.findIndex((each) => ofType(each, "A").length > 0);
  const noWorse = rank < 0 ? choices : choices.slice(0, rank + 1);
  const ipv6 = noWorse.map((each) => ofType(each, "AAAA")).find((each) => each.length > 0) ?? [];
  return addressSet([...ofType(choices[rank] ?? [], "A"), ...ipv6]);
}
