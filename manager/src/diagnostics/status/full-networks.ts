import type { Risk } from "@creel/shared/api/status";
import type { Network } from "@creel/shared/gen/cluster/v1/objects.ts";
import { AddressPools, isNearlyFull, sizeOf } from "../../orchestration/loops/allocator/address-pools.ts";
import { mayGrow, secondSubnetFor } from "../../orchestration/loops/allocator/networks.ts";
import type { StoreView } from "../../state/store/mod.ts";
import { clusterSubject } from "./nodes.ts";

/** Networks that are nearly full and cannot grow: an update or a lost node needs more addresses. */
export function fullNetworks(view: StoreView): Risk[] {
  const networks = view.networks();
  const upperBounds = usageUpperBounds(view);
  const candidates = networks.filter(
    (network) =>
      isNearlyFull({ used: upperBounds.get(network.id) ?? 0, total: sizeOf(network) }) &&
      !(mayGrow(network) && secondSubnetFor(network, networks, view)),
  );
  if (candidates.length === 0) return [];
  const pools = new AddressPools();
  pools.rebuild(view);
  return candidates.flatMap((network): Risk[] => {
    const usage = pools.usage(network);
    if (!isNearlyFull(usage)) return [];
    return [
      {
        Kind: "full-network",
        Subject: clusterSubject(view),
        Summary: `network ${network.spec?.name} uses ${usage.used} of its ${usage.total} IP addresses, and updates need spare ones`,
        Advice: adviceFor(network),
      },
    ];
  });
}

/** An upper bound of the addresses in use on each network. Avoids reading tasks, of which there may be many. */
function usageUpperBounds(view: StoreView): Map<string, number> {
  const counts = new Map<string, number>();
  const add = (id: string, count: number) => counts.set(id, (counts.get(id) ?? 0) + count);
  for (const { id, spec } of view.networks()) add(id, 1 + Object.keys(spec?.auxAddresses ?? {}).length);
  for (const { addresses, attachments } of view.nodes())
    for (const id of [...Object.keys(addresses), ...attachments.map((each) => each.networkId)]) add(id, 1);
  const ingress = view.ingressNetwork()?.id ?? "";
  for (const { id, spec, previousSpec } of view.services()) {
    const specs = previousSpec ? [spec, previousSpec] : [spec];
    const networks = new Set(specs.flatMap(({ task }) => task.networks.map(({ target }) => target)));
    if (specs.some(({ endpoint }) => endpoint?.ports.length)) networks.add(ingress);
    for (const network of networks) add(network, 1 + view.countOfService(id));
  }
  return counts;
}

function adviceFor(network: Network): string {
  if (network.spec?.subnet)
    return "replace it by one with a larger subnet, or by one without --subnet, which grows";
  return "replace it by one with a larger --subnet";
}
