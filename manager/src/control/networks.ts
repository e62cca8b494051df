import { CreelError, conflict, invalid, newId } from "@creel/shared";
import { Network, type NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { encryptionSupportProblem, isEncryptionRequested } from "@creel/shared/network-encryption";
import {
  type Cidr,
  contains,
  findAttachment,
  formatCidr,
  freeSubnet,
  isIngress,
  overlaps,
  parseCidr,
  parseIp,
  rangesOf,
  type StoreView,
  takenSubnets,
} from "../state/store/mod.ts";
import { ipv6Subnet } from "./network-ipv6.ts";
import type { Proposal, RequestContext } from "./proposal.ts";
import { checkName } from "./validation.ts";

/** Creates an overlay network. */
export function createNetwork(spec: NetworkSpec, { view, random }: RequestContext): Proposal {
  checkName(spec.name);
  const driver = spec.driver || "overlay";
  if (driver !== "overlay") {
    throw invalid(`network driver ${driver} is not available for cluster networks: use overlay`);
  }
  if (view.networkByName(spec.name)) throw new CreelError("network_name_taken", { name: spec.name });
  if (spec.ingress) checkIngress(spec, view);
  checkAddresses(spec, view);
  checkMtu(spec);
  const id = newId(random);
  const network = Network.fromPartial({ id, spec: { ...spec, driver, subnet6: ipv6Subnet(id, spec, view) } });
  network.encrypted = isEncryptionRequested(network);
  if (network.encrypted) checkEncryption(view);
  return { actions: [{ kind: { $case: "putNetwork", value: { network } } }], id, warnings: [] };
}

/** Removes an unused network. */
export function removeNetwork(id: string, { view }: RequestContext): Proposal {
  const network = view.network(id);
  if (!network) throw new CreelError("no_such_network", { id });
  for (const service of view.services()) {
    const isAttached = service.spec?.task?.networks.some((at) => at.target === id);
    const publishes = network.spec?.ingress && service.spec?.endpoint?.ports.some(isIngress);
    if (isAttached || publishes)
      throw new CreelError("swarm_network_in_use", { id, user: `service ${service.id}` });
  }
  const attached = findAttachment(view.nodes(), id);
  if (attached) throw new CreelError("network_attached", attached);
  return { actions: [{ kind: { $case: "removeNetwork", value: id } }], id, warnings: [] };
}

function checkEncryption(view: StoreView): void {
  // a newly joined node has no description yet; it gets no task on this network unless it supports encryption
  const failure = encryptionSupportProblem(
    view.nodes().filter(({ description }) => description !== undefined),
  );
  if (failure)
    throw new CreelError("unsupported", { message: `the network cannot be encrypted: ${failure}` });
}

function checkIngress(spec: NetworkSpec, view: StoreView): void {
  const existing = view.ingressNetwork();
  if (existing) {
    throw new CreelError("name_in_use", {
      message: `ingress network (${existing.spec.name}) is already present`,
    });
  }
  if (spec.attachable) throw invalid("ingress network cannot be attachable");
}

/** Checks the addresses that the user has requested. */
function checkAddresses(spec: NetworkSpec, view: StoreView): void {
  const { subnet, gateway, ipRange, auxAddresses } = spec;
  const auxiliary = Object.entries(auxAddresses);
  if (subnet === "") {
    if (gateway !== "") throw invalid(`gateway ${gateway} needs a subnet`);
    if (ipRange !== "") throw invalid(`the range ${ipRange} needs a subnet that contains it`);
    if (auxiliary.length > 0) throw invalid("auxiliary addresses need a subnet that contains them");
    if (!freeSubnet(view, takenSubnets(view)))
      throw conflict(
        "no subnet is left in the cluster's address pools: remove unused networks, or give a subnet with --subnet",
      );
    return;
  }
  const range = parseSubnet("subnet", subnet);
  if (range.size > 29) throw invalid(`subnet ${subnet} is too small: use /29 or larger`);
  if (gateway !== "") checkContained("gateway", gateway, subnet, range);
  for (const [name, address] of auxiliary) {
    checkContained(`auxiliary address ${name}`, address, subnet, range);
    if (address === gateway) throw invalid(`the auxiliary address ${name} is the gateway's: ${address}`);
  }
  if (ipRange !== "") {
    const { base, size } = parseSubnet("IP range", ipRange);
    if (size < range.size || !contains(range, base))
      throw invalid(`the IP range ${ipRange} is not in the subnet ${subnet}`);
    if (size > 29) throw invalid(`the IP range ${ipRange} is too small: use /29 or larger`);
  }
  for (const other of view.networks()) {
    const taken = rangesOf(other).find((each) => overlaps(range, each));
    if (taken) {
      throw conflict(
        `Pool overlaps with other one on this address space: ${subnet} and network ${other.spec.name} (${formatCidr(taken)})`,
      );
    }
  }
}

function parseSubnet(what: string, text: string): Cidr {
  const range = parseCidr(text);
  if (!range) throw invalid(`invalid ${what} ${text}: use an IPv4 range such as 10.0.9.0/24`);
  const exact = formatCidr(range);
  if (parseIp(text.split("/")[0]) !== range.base)
    throw invalid(`invalid ${what} ${text}: it should be ${exact}`);
  return range;
}

function checkContained(what: string, address: string, subnet: string, range: Cidr): void {
  const ip = parseIp(address);
  if (ip === undefined || !contains(range, ip))
    throw invalid(`${what} ${address} is not in the subnet ${subnet}`);
}

const MTU = "com.docker.network.driver.mtu";

function checkMtu({ options, ipv6 }: NetworkSpec): void {
  const text = options[MTU];
  if (text === undefined) return;
  const mtu = Number(text);
  const min = ipv6 ? 1280 : 68;
  if (!/^\d+$/.test(text) || mtu < min || mtu > 65_000)
    throw invalid(`invalid ${MTU} "${text}": use a number from ${min} to 65000`);
}
