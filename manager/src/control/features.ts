// Version-skew checks for clusters whose nodes run different releases.

import {
  connectedOldNodes,
  type Feature,
  featuresOfCluster,
  featuresOfService,
  POOL_CHANGES,
  requireFeatures,
  requireSupported,
} from "@creel/shared/features";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { StoreView } from "../state/store/mod.ts";

type RequestName = NonNullable<ControlRequest["kind"]>["$case"];

/** Always allowed, so that the operator can drain, demote or remove an outdated node. */
const NODE_REQUESTS: RequestName[] = ["updateNode", "removeNode"];
/** Requests that affect workers and their proxies. */
const WORKLOAD_REQUESTS: RequestName[] = [
  "createService",
  "updateService",
  "createNetwork",
  "deploy",
  "openPreview",
  "setMaintenance",
];

/** Rejects a request that an outdated node could silently ignore in part. */
export function checkOldNodes({ kind }: ControlRequest, view: StoreView): void {
  if (!kind || NODE_REQUESTS.includes(kind.$case)) return;
  const affectsWorkers = WORKLOAD_REQUESTS.includes(kind.$case);
  requireSupported(connectedOldNodes(view.nodes()).filter(({ manager }) => manager || affectsWorkers));
}

/** Rejects a request that introduces a feature which some nodes lack. */
export function checkFeatures(request: ControlRequest, view: StoreView): void {
  const features = featuresOfRequest(request, view);
  if (features.length > 0) requireFeatures(features, view.nodes());
}

/** The features that the request uses and the existing object does not. */
function featuresOfRequest({ kind }: ControlRequest, view: StoreView): Feature[] {
  const added = (after: Feature[], before: Feature[]) => after.filter((each) => !before.includes(each));
  switch (kind?.$case) {
    case "createService":
      return featuresOfService(kind.value.spec);
    case "updateService": {
      const existing = view.service(kind.value.id);
      const spec = kind.value.rollback ? existing?.previousSpec : kind.value.spec;
      return added(featuresOfService(spec), featuresOfService(existing?.spec));
    }
    case "updateCluster":
      return [
        ...added(featuresOfCluster(kind.value.spec), featuresOfCluster(view.cluster().spec)),
        ...(kind.value.addressPool ? [POOL_CHANGES] : []),
      ];
    default:
      return [];
  }
}
