// The addresses at which visitors reach the nodes.
import type { PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  canonicalAddress,
  isPublic,
  PUBLIC_ADDRESS_LABEL,
  parsePublicAddresses,
} from "@creel/shared/public-address";
import { nodeAddress, peerHost } from "../../../cluster/grpc/addresses.ts";
import type { StoreView } from "../../../state/store/mod.ts";

/** The types of the records that Creel changes. */
export type AddressType = "A" | "AAAA";

/** The type of an address's record. */
export const typeOf = (address: string): AddressType => (address.includes(":") ? "AAAA" : "A");

/** The addresses of one family. */
export const ofType = (addresses: string[], type: AddressType): string[] =>
  addresses.filter((address) => typeOf(address) === type);

/** Sorted, and without duplicates. */
export const addressSet = (addresses: (string | undefined)[]): string[] =>
  [...new Set(addresses)].filter((each) => each !== undefined).sort();

const labelledAddresses = ({ spec }: Node): string[] | undefined =>
  parsePublicAddresses(spec.labels[PUBLIC_ADDRESS_LABEL] ?? "");

/** Whether an admin has excluded the node from DNS with the public address label. */
export const isExcluded = (node: Node): boolean => labelledAddresses(node)?.length === 0;

const clusterAddress = (node: Node): string | undefined => canonicalAddress(peerHost(nodeAddress(node)));

/** Behind NAT, a node may advertise its public address. The address that it connects from could be a shared gateway's. */
function detectedAddresses({ description, dataPathAddr }: Node): string[] {
  const ipv4 = [description?.publicIpv4 ?? "", dataPathAddr].find(isPublic);
  return addressSet([ipv4, description?.publicIpv6].map((each) => canonicalAddress(each ?? "")));
}

/** The node's addresses to publish for a host while the node is healthy. */
export function addressesOf(node: Node, { isPrivate }: Pick<PublishedHost, "isPrivate">): string[] {
  if (isExcluded(node)) return [];
  return isPrivate
    ? addressSet([clusterAddress(node)])
    : (labelledAddresses(node) ?? detectedAddresses(node));
}

/**
 * The addresses whose records Creel may remove: node addresses, previously published addresses, and those given to `--replace`.
 */
export function ownAddresses(view: StoreView, host: PublishedHost): Set<string> {
  const ofNodes = view.nodes().flatMap((node) => [...addressesOf(node, host), ...detectedAddresses(node)]);
  return new Set([...ofNodes, ...host.addresses, ...host.claimed]);
}
