import { CreelError } from "@creel/shared";
import { featuresOfCluster, featuresOfService, OLDEST_PEER_LEVEL } from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { tooOldError } from "@creel/shared/version";
import type { StoreView } from "../../state/store/mod.ts";

/** Throws if the node, which is to become a manager, would lose something of the stored state at its feature level. */
export function requireLevelOfManager(node: Node, level: number, view: StoreView): void {
  if (level < OLDEST_PEER_LEVEL) throw tooOldError([hostnameOf(node)]);
  const lost = [
    ...featuresOfCluster(view.cluster().spec),
    ...view.services().flatMap(({ spec }) => featuresOfService(spec)),
  ].find((feature) => feature.level > level);
  const nodes = hostnameOf(node);
  if (lost) throw new CreelError("managers_outdated", { what: lost.what, nodes });
}
