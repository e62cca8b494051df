import type { NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Cidr, formatIp, overlaps, parseCidr } from "./ip.ts";
import type { StoreView } from "./view.ts";

const DEFAULT_POOLS = ["10.0.0.0/8"];
const DEFAULT_SUBNET_SIZE = 24;

/** The subnets that networks have or have requested. */
export function takenSubnets(view: StoreView): Cidr[] {
  return view.networks().flatMap(({ subnet, spec }) => parseCidr(subnet || (spec?.subnet ?? "")) ?? []);
}

/**
 * A subnet of the cluster's address pools that overlaps none of `taken`; undefined if there is none. It also avoids the
 * nodes' routes or, where these cover the pools (a VPN's route to 10.0.0.0/8), at least the nodes' addresses.
 */
export function freeSubnet(view: StoreView, taken: Cidr[]): Cidr | undefined {
  const nodes = view.nodes();
  const addresses = nodes.flatMap(({ dataPathAddr }) => parseCidr(`${dataPathAddr}/32`) ?? []);
  const routed = new Set(nodes.flatMap(({ description }) => description?.routedSubnets ?? []));
  const routes = [...routed].flatMap((subnet) => parseCidr(subnet) ?? []);
  return (
    firstOutside(view, [...taken, ...addresses, ...routes]) ??
    firstOutside(view, [...taken, ...addresses]) ??
    firstOutside(view, taken)
  );
}

function firstOutside(view: StoreView, taken: Cidr[]): Cidr | undefined {
  const { defaultAddrPool, subnetSize } = view.cluster();
  const size = subnetSize || DEFAULT_SUBNET_SIZE;
  const ascending = taken.toSorted((a, b) => (a.base >>> 0) - (b.base >>> 0) || a.size - b.size);
  for (const text of defaultAddrPool.length > 0 ? defaultAddrPool : DEFAULT_POOLS) {
    const pool = parseCidr(text);
    if (!pool || pool.size > size) continue;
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
