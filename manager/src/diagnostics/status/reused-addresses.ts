import type { Risk } from "@creel/shared/api/status";
import { hostnameOf } from "@creel/shared/node-name";
import { lostNodes, mayKnow } from "../../orchestration/loops/allocator/releases.ts";
import { ADDRESS_RELEASES, type StoreView } from "../../state/store/mod.ts";
import { nodeSubject } from "./nodes.ts";

/** Lost nodes that know an address which has gone to another service since. */
export function reusedAddresses(view: StoreView): Risk[] {
  const lost = lostNodes(view);
  if (lost.length === 0) return [];
  const reused = view
    .list(ADDRESS_RELEASES)
    .filter(({ addresses }) => addresses.some((each) => each.isReused));
  return lost.flatMap((node): Risk[] => {
    const known = reused.filter(({ addresses }) =>
      addresses.some((each) => each.isReused && mayKnow(node, each)),
    );
    const networks = new Set(known.flatMap(({ networkId }) => view.network(networkId)?.spec?.name ?? []));
    if (networks.size === 0) return [];
    const name = hostnameOf(node);
    return [
      {
        Kind: "reused-address",
        Subject: nodeSubject(node),
        Summary: `${name} has lost contact, and may send connections to the wrong service: network ${[...networks].join(", ")} had to reuse addresses that it knows`,
        Advice: `reconnect ${name}, or shut it down and remove it`,
      },
    ];
  });
}
