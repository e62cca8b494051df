// The managers allocate only IPv4 addresses. On a network with IPv6, each is paired with the IPv6 address at the same offset in
// its subnet. The engine derives the pair in the same way.
import ipaddr from "ipaddr.js";
import type { NetworkSpec } from "../gen/creel/cluster/v1/objects.ts";

interface Subnets {
  subnet: string;
  secondSubnet?: string | undefined;
  spec?: Partial<Pick<NetworkSpec, "subnet6" | "noIpv4">> | undefined;
}

/** A network's IPv4 subnets. */
export function subnetsOf({ subnet, secondSubnet }: Subnets): string[] {
  return secondSubnet ? [subnet, secondSubnet] : [subnet];
}

/** The IPv6 address paired with an IPv4 address; empty if there is none. */
export function ipv6Of(network: Subnets, address: string): string {
  return translate(address, subnetsOf(network), [network.spec?.subnet6 ?? ""]);
}

/** The IPv4 address paired with an IPv6 address; empty if there is none. */
export function ipv4Of(network: Subnets, address: string): string {
  return translate(address, [network.spec?.subnet6 ?? ""], subnetsOf(network));
}

/** The IPv4 address to allocate for a requested address of either version; empty if there is none. */
export function toAllocate(network: Subnets, address: string): string {
  return address.includes(":") ? ipv4Of(network, address) : address;
}

/** The addresses that users see for an allocated one: at least one, IPv4 first. */
export function addressesOf(network: Subnets | undefined, address: string): [string, ...string[]] {
  const ipv6 = network ? ipv6Of(network, address) : "";
  if (ipv6 === "") return [address];
  return network?.spec?.noIpv4 ? [ipv6] : [address, ipv6];
}

/** Whether the text is an address of the subnet. */
export function isInSubnet(address: string, subnet: string): boolean {
  return translate(address, [subnet], [subnet]) !== "";
}

/** An IPv4 or IPv6 subnet in numeric form. */
export interface AddressRange {
  /** Its address as it was written, which may have host bits. */
  first: bigint;
  count: bigint;
  /** The address length: 4 or 16. */
  bytes: number;
}

/** Parses CIDR notation; undefined if invalid. */
export function parseRange(subnet: string): AddressRange | undefined {
  if (subnet === "" || subnet.includes("%") || !ipaddr.isValidCIDR(subnet)) return undefined;
  const [address, prefix] = ipaddr.parseCIDR(subnet);
  const bytes = address.toByteArray().length;
  return { first: toNumber(address), count: 1n << BigInt(8 * bytes - prefix), bytes };
}

/** The subnet with its host bits cleared; undefined if none were set. */
export function withoutHostBits(subnet: string): string | undefined {
  const { first = 0n, count = 1n, bytes = 0 } = parseRange(subnet) ?? {};
  if (first % count === 0n) return undefined;
  return `${formatAddress(first - (first % count), bytes)}/${subnet.split("/")[1]}`;
}

/** An address in its shortest notation. */
export function formatAddress(address: bigint, bytes: number): string {
  return ipaddr
    .fromByteArray([...Buffer.from(address.toString(16).padStart(2 * bytes, "0"), "hex")])
    .toString();
}

function toNumber(address: ipaddr.IPv4 | ipaddr.IPv6): bigint {
  return address.toByteArray().reduce((number, byte) => (number << 8n) | BigInt(byte), 0n);
}

/** Maps an address to the same offset in other subnets. Each list is treated as one contiguous range. */
function translate(address: string, fromSubnets: string[], toSubnets: string[]): string {
  if (toSubnets[0] === "" || !ipaddr.isValid(address)) return "";
  const [from = [], to = []] = [fromSubnets, toSubnets].map((all) =>
    all.flatMap((it) => parseRange(it) ?? []),
  );
  const number = toNumber(ipaddr.parse(address));
  const own = from.find(({ first, count }) => number >= first && number < first + count);
  if (!own) return "";
  let position = from.slice(0, from.indexOf(own)).reduce((sum, { count }) => sum + count, number - own.first);
  for (const { first, count, bytes } of to) {
    if (position < count) return formatAddress(first + position, bytes);
    position -= count;
  }
  return "";
}
