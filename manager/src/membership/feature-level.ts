import { CreelError } from "@creel/shared";
import {
  featuresOfCluster,
  featuresOfNetwork,
  featuresOfService,
  SECOND_SUBNETS,
  STORED_KINDS,
} from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { StoreView } from "../store/mod.ts";

/** Throws if the node, which is to become a manager, would lose something of the stored state at its feature level. */
export function requireLevelOfManager(node: Node, level: number, view: StoreView): void {
  const kinds = view.storedKinds();
  const lost = [
    ...(kinds.length > 0 ? [{ ...STORED_KINDS, what: `the cluster's data (${kinds.join(", ")})` }] : []),
    ...featuresOfCluster(view.cluster().spec),
    ...view.networks().flatMap(({ spec }) => featuresOfNetwork(spec)),
    ...(view.networks().some(({ secondSubnet }) => secondSubnet) ? [SECOND_SUBNETS] : []),
    ...view.services().flatMap(({ spec }) => featuresOfService(spec)),
  ].find((feature) => feature.level > level);
  const nodes = hostnameOf(node);
  if (lost) throw new CreelError("managers_outdated", { what: lost.what, nodes });
}
