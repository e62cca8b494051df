import type { Risk } from "@creel/shared/api/status";
import { nodesWithout, SECOND_SUBNETS } from "@creel/shared/features";
import type { Network } from "@creel/shared/gen/cluster/v1/objects.ts";
import { AddressPools, isNearlyFull } from "../loops/allocator/address-pools.ts";
import { mayGrow, secondSubnetFor } from "../loops/allocator/networks.ts";
import type { StoreView } from "../store/mod.ts";
import { clusterSubject } from "./nodes.ts";

/** Networks that are nearly full and cannot grow: an update or a lost node needs more addresses. */
export function fullNetworks(view: StoreView): Risk[] {
  const networks = view.networks();
  const pools = new AddressPools();
  pools.rebuild(view);
  return networks.flatMap((network): Risk[] => {
    const usage = pools.usage(network);
    if (!isNearlyFull(usage) || (mayGrow(network) && secondSubnetFor(network, networks, view))) return [];
    return [
      {
        Kind: "full-network",
        Subject: clusterSubject(view),
        Summary: `network ${network.spec?.name} has given out ${usage.used} of its ${usage.total} addresses, and updates need some`,
        Advice: adviceFor(network, view),
      },
    ];
  });
}

function adviceFor(network: Network, view: StoreView): string {
  if (network.spec?.subnet)
    return "replace it by one with a larger subnet, or by one without --subnet, which grows";
  return mayGrow(network) && nodesWithout(SECOND_SUBNETS, view.nodes()).length > 0
    ? "it grows once all nodes are upgraded: creel cluster upgrade"
    : "replace it by one with a larger --subnet";
}
