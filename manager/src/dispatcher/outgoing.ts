// A rehearsal's tasks have no outgoing traffic. That is part of their assignments, so it holds before a container exists, on any
// node. The stored networks are unchanged, so routes and deployments treat them as in production.

import type { Network } from "@creel/shared/gen/cluster/v1/objects.ts";
import { BACKUP_CONFIG_ID, RECOVERIES } from "@creel/shared/kinds/backups";
import type { StoreView } from "../state/store/mod.ts";

/** Never changes during the life of a cluster. */
export function blocksOutgoing(view: StoreView): boolean {
  return view.of(RECOVERIES).get(BACKUP_CONFIG_ID)?.blocksOutgoing === true;
}

/** The network as nodes create it. The engine adds a gateway to a container on an overlay that is not internal or ingress. */
export function networkForNodes(view: StoreView, network: Network): Network {
  if (!blocksOutgoing(view) || network.spec.ingress) return network;
  return { ...network, spec: { ...network.spec, internal: true } };
}
