import { clusterLevel, FEATURE_LEVEL } from "@creel/shared/features";
import { nodesToUpgrade } from "../../state/cluster-version.ts";
import { putCluster } from "./actions.ts";
import type { Loop } from "./loop.ts";

/** Raises the cluster's version once the last node runs this release, or has been removed. */
export const clusterVersion: Loop = (view) => {
  const cluster = view.cluster();
  const isDue =
    cluster.id !== "" && clusterLevel(cluster) < FEATURE_LEVEL && nodesToUpgrade(view).length === 0;
  return { actions: isDue ? [putCluster({ ...cluster, featureLevel: FEATURE_LEVEL })] : [] };
};
