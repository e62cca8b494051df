import type { AllocateNetwork } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Network } from "@creel/shared/gen/cluster/v1/objects.ts";
import { canEncrypt, isEncryptionRequested } from "@creel/shared/network-encryption";
import { parseRange } from "@creel/shared/overlay-addresses";
import {
  formatCidr,
  freeSecondSubnet,
  freeSubnet,
  gatewayOf,
  parseCidr,
  rangesOf,
  type StoreView,
  takenSubnets,
} from "../../../state/store/mod.ts";

const FIRST_VNI = 4096;
const LAST_VNI = 2 ** 24 - 1;

function isAllocated(network: Network): boolean {
  return network.vni !== 0 && network.subnet !== "";
}

/**
 * Enables encryption on networks whose option or cluster setting requests it, once every node supports it. This is
 * irreversible: a node that joins later and cannot encrypt gets no tasks on these networks.
 */
export function encryptNetworks(view: StoreView): AllocateNetwork[] {
  const isWanted = (network: Network) =>
    view.cluster().spec?.encryptTraffic || isEncryptionRequested(network);
  const unencrypted = view.networks().filter((n) => isAllocated(n) && !n.encrypted && isWanted(n));
  if (unencrypted.length === 0 || !view.nodes().every(canEncrypt)) return [];
  return unencrypted.map(({ id, vni, subnet, gateway }) => ({
    networkId: id,
    vni,
    subnet,
    gateway,
    encrypted: true,
  }));
}

/** Allocates VNIs and subnets of new networks; the ingress network comes first. */
export function allocateNetworks(view: StoreView): AllocateNetwork[] {
  const all = view.networks();
  const waiting = all.filter((n) => !isAllocated(n));
  if (waiting.length === 0) return [];
  // The first node of a new cluster is about to report its routes.
  const [first, ...others] = view.nodes();
  if (first && !first.description && others.length === 0) return [];
  const vnis = new Set(all.map((n) => n.vni));
  const taken = takenSubnets(view);
  const priority = (n: Network) => (n.spec?.ingress ? 0 : 1);
  waiting.sort((a, b) => priority(a) - priority(b) || (a.meta?.version ?? 0) - (b.meta?.version ?? 0));

  // Once the ingress network is encrypted, new networks are too, even if a new node cannot encrypt.
  const encrypted =
    view.cluster().spec?.encryptTraffic === true &&
    (view.ingressNetwork()?.encrypted || view.nodes().every(canEncrypt));
  const allocated: AllocateNetwork[] = [];
  for (const network of waiting) {
    const requested = parseCidr(network.spec?.subnet ?? "");
    const range = requested ?? freeSubnet(view, taken);
    const vni = freeVni(vnis, view.index);
    if (!range || vni === undefined) continue;
    vnis.add(vni);
    taken.push(range);
    const gateway = gatewayOf(network.spec, range);
    allocated.push({ networkId: network.id, vni, subnet: formatCidr(range), gateway, encrypted });
  }
  return allocated;
}

/** Whether the network can still get a second subnet. */
export function mayGrow({ subnet, secondSubnet, spec }: Network): boolean {
  return subnet !== "" && !secondSubnet && !spec?.subnet;
}

/** Finds a second subnet for `network` that overlaps none of `networks`; undefined if no address space is left. */
export function secondSubnetFor(network: Network, networks: Network[], view: StoreView): string | undefined {
  const countOf = (subnet = ""): number => Number(parseRange(subnet)?.count ?? Number.POSITIVE_INFINITY);
  // each IPv4 address needs a matching IPv6 address
  const ipv6Capacity = countOf(network.spec?.subnet6) - countOf(network.subnet);
  const range = freeSecondSubnet(view, networks.flatMap(rangesOf), ipv6Capacity);
  return range && formatCidr(range);
}

/**
 * Starts at the log index, which only grows, so that the VNI of a removed network is not reused: a node keeps that network for as
 * long as its tasks take to stop, or the node is out of reach.
 */
function freeVni(taken: Set<number>, logIndex: number): number | undefined {
  const count = LAST_VNI - FIRST_VNI + 1;
  for (let offset = 0; offset < count; offset++) {
    const vni = FIRST_VNI + ((logIndex + offset) % count);
    if (!taken.has(vni)) return vni;
  }
  return undefined;
}
