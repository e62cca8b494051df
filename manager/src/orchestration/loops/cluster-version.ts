import { clusterLevel, FEATURE_LEVEL, storedLevel } from "@creel/shared/features";
import { nodesToUpgrade } from "../../state/cluster-version.ts";
import { putCluster } from "./actions.ts";
import type { Loop } from "./loop.ts";

/**
 * Raises the cluster's version once the last node runs this release, or has been removed. A version that is no longer supported rises
 * to the oldest supported one at once, so that a later leader of the previous release lets no older node back in.
 */
export const clusterVersion: Loop = (view) => {
  const cluster = view.cluster();
  if (cluster.id === "" || storedLevel(cluster) >= FEATURE_LEVEL) return { actions: [] };
  const featureLevel = nodesToUpgrade(view).length === 0 ? FEATURE_LEVEL : clusterLevel(cluster);
  return { actions: featureLevel > storedLevel(cluster) ? [putCluster({ ...cluster, featureLevel })] : [] };
};
