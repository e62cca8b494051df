// `Status` of GET /networks/{id}, since API 1.52: how many addresses each subnet has left.
import type { Network, Subnet } from "@creel/shared/api/networks";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type AddressRange, addressesOf, parseRange } from "@creel/shared/overlay-addresses";
import type { ClusterView } from "../backend/backend.ts";
import { exactNumber } from "./nanoseconds.ts";

const MAX_COUNT = 2n ** 64n - 1n;

interface SubnetStatus {
  IPsInUse: number;
  DynamicIPsAvailable: number;
}

interface NetworkStatus {
  IPAM: { Subnets: Record<string, SubnetStatus> };
}

/** The status of a network. One of the cluster needs the `view`. */
export function toNetworkStatus(network: Network, view?: ClusterView): NetworkStatus {
  const ofContainers = Object.values(network.Containers).flatMap((each) => [
    each.IPv4Address,
    each.IPv6Address,
  ]);
  const addresses = view ? clusterAddresses(view, network.Id) : ofContainers;
  const subnets = (network.IPAM.Config ?? []).flatMap((config) => {
    const range = parseRange(config.Subnet ?? "");
    return range ? [[config.Subnet, subnetStatus(config, range, addresses)]] : [];
  });
  return { IPAM: { Subnets: Object.fromEntries(subnets) } };
}

function subnetStatus(config: Subnet, subnet: AddressRange, allocated: string[]): SubnetStatus {
  const { Gateway = "", AuxiliaryAddresses = {}, IPRange = "" } = config;
  const numbers = [Gateway, ...Object.values(AuxiliaryAddresses), ...allocated].flatMap((address) => {
    const host = parseRange(`${address.split("/")[0]}/0`);
    return host?.bytes === subnet.bytes ? [host.first] : [];
  });
  // the network's own address, and the broadcast address of IPv4
  const first = startOf(subnet);
  const reserved =
    subnet.count <= 2n ? [] : subnet.bytes === 4 ? [first, first + subnet.count - 1n] : [first];
  const used = [...new Set([...reserved, ...numbers])];
  const usedIn = (range: AddressRange): number =>
    used.filter((address) => address >= startOf(range) && address < startOf(range) + range.count).length;
  const pool = parseRange(IPRange) ?? subnet;
  const free = pool.count - BigInt(usedIn(pool));
  return {
    IPsInUse: usedIn(subnet),
    DynamicIPsAvailable: exactNumber(String(free < MAX_COUNT ? free : MAX_COUNT)),
  };
}

const startOf = ({ first, count }: AddressRange): bigint => first - (first % count);

/** The addresses of services, unfinished tasks, nodes and attached containers. */
function clusterAddresses(view: ClusterView, id: string): string[] {
  const ofServices = view.services().flatMap((service) => [
    ...service.virtualIps,
    ...view
      .tasksOfService(service.id)
      .filter(({ status }) => status.state <= TaskState.TASK_STATE_RUNNING)
      .flatMap(({ attachments }) => attachments),
  ]);
  const ofNodes = view
    .nodes()
    .flatMap(({ attachments, addresses }) => [
      ...attachments,
      { networkId: id, address: addresses[id] ?? "" },
    ]);
  const network = view.network(id);
  return [...ofServices, ...ofNodes]
    .filter(({ networkId }) => networkId === id)
    .flatMap(({ address }) => addressesOf(network, address));
}
