import type { Network, NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Cidr, formatIp, overlaps, parseCidr } from "./ip.ts";
import type { StoreView } from "./view.ts";

export const DEFAULT_POOLS = ["10.0.0.0/8"];
export const DEFAULT_SUBNET_SIZE = 24;
/** The typical prefix length of a cloud's private network. A node has a route only to its own part of that network. */
const CLOUD_NETWORK_SIZE = 16;
const USUAL_CLOUD_NETWORK = "10.0.0.0/16";
/** Enough for 16,000 tasks. */
const SECOND_SUBNET_SIZE = 18;

/** The subnets that a network has or has requested. */
export function rangesOf({ subnet, secondSubnet = "", spec }: Network): Cidr[] {
  return [subnet || (spec?.subnet ?? ""), secondSubnet].flatMap((text) => parseCidr(text) ?? []);
}

/** The allocated and requested subnets of all networks. */
export function takenSubnets(view: StoreView): Cidr[] {
  return view.networks().flatMap(rangesOf);
}

/**
 * A subnet of the cluster's address pools that overlaps none of `taken`; undefined if there is none. It also avoids the
 * likely cloud network and the nodes' routes or, where these cover the pools (a VPN's route to 10.0.0.0/8), at least the nodes' addresses.
 */
export function freeSubnet(view: StoreView, taken: Cidr[]): Cidr | undefined {
  const { pools, size } = poolsOf(view);
  for (const avoided of [...rangesToAvoid(view), []]) {
    const found = firstOutside(pools, size, [...taken, ...avoided]);
    if (found) return found;
  }
  return undefined;
}

/**
 * A large second subnet for a nearly full network, with at most `maxCount` addresses and an eighth of its pool. It comes from
 * the end of the pool, since hosts that it could shadow are mostly near the start.
 */
export function freeSecondSubnet(view: StoreView, taken: Cidr[], maxCount: number): Cidr | undefined {
  const { pools, size: usual } = poolsOf(view);
  for (const avoided of rangesToAvoid(view)) {
    for (let size = Math.min(SECOND_SUBNET_SIZE, usual); size <= usual; size++) {
      if (2 ** (32 - size) > maxCount) continue;
      const large = pools.filter((pool) => size === usual || size >= pool.size + 3);
      const found = firstOutside(large.map(mirrored), size, [...taken, ...avoided].map(mirrored));
      if (found) return mirrored(found);
    }
  }
  return undefined;
}

/** The subnet that is as far from the last address as this one is from the first. */
function mirrored({ base, size }: Cidr): Cidr {
  return { base: -(base + 2 ** (32 - size)) | 0, size };
}

function poolsOf(view: StoreView): { pools: Cidr[]; size: number } {
  const { defaultAddrPool, subnetSize } = view.cluster();
  const texts = defaultAddrPool.length > 0 ? defaultAddrPool : DEFAULT_POOLS;
  return { pools: texts.flatMap((text) => parseCidr(text) ?? []), size: subnetSize || DEFAULT_SUBNET_SIZE };
}

/**
 * Sets of ranges to avoid, strictest first: the networks around the nodes' addresses and routes; the addresses and routes; the
 * addresses.
 */
function rangesToAvoid(view: StoreView): Cidr[][] {
  const nodes = view.nodes();
  const addresses = nodes.flatMap(({ dataPathAddr }) => parseCidr(`${dataPathAddr}/32`) ?? []);
  const routed = new Set(nodes.flatMap(({ description }) => description?.routedSubnets ?? []));
  const known = [...addresses, ...[...routed].flatMap((subnet) => parseCidr(subnet) ?? [])];
  const around = known.flatMap(
    ({ base, size }) => parseCidr(`${formatIp(base)}/${Math.min(size, CLOUD_NETWORK_SIZE)}`) ?? [],
  );
  // A cluster that encrypts has usually begun without a private network, and may get one later.
  const later = view.cluster().spec?.encryptTraffic ? parseCidr(USUAL_CLOUD_NETWORK) : undefined;
  return [...(later ? [[...around, later]] : []), around, known, addresses];
}

function firstOutside(pools: Cidr[], size: number, taken: Cidr[]): Cidr | undefined {
  const ascending = taken.toSorted((a, b) => (a.base >>> 0) - (b.base >>> 0) || a.size - b.size);
  for (const pool of pools) {
    if (pool.size > size) continue;
    const step = 2 ** (32 - size);
    let next = 0;
    for (let i = 0; i < 2 ** (size - pool.size); ) {
      const range = { base: (pool.base + i * step) | 0, size };
      const isPassed = (t: Cidr | undefined) => t && t.base >>> 0 < range.base >>> 0 && !overlaps(t, range);
      while (isPassed(ascending[next])) next++;
      const conflict = ascending[next];
      if (!conflict || !overlaps(conflict, range)) return range;
      // Skip the whole conflicting subnet.
      const span = conflict.size < size ? 2 ** (size - conflict.size) : 1;
      i = (Math.floor(i / span) + 1) * span;
    }
  }
  return undefined;
}

/** The requested gateway, or else the first address that may be allocated. */
export function gatewayOf(spec: NetworkSpec | undefined, subnet: Cidr): string {
  if (spec?.gateway) return spec.gateway;
  const reserved = Object.values(spec?.auxAddresses ?? {});
  const range = parseCidr(spec?.ipRange ?? "") ?? subnet;
  for (let address = range.base + 1; ; address++)
    if (!reserved.includes(formatIp(address))) return formatIp(address);
}
