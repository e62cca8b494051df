import { FEATURE_LEVEL, isTooOld, levelOf } from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasLeft, type StoreView } from "./store/mod.ts";

/** The nodes that keep the cluster's version below this release. A node that is down counts, because it may return. */
export function nodesToUpgrade(view: StoreView): Node[] {
  return view
    .nodes()
    .filter((node) => levelOf(node) < FEATURE_LEVEL && !isTooOld(node, view) && !hasLeft(node));
}
