import {
  type Feature,
  featuresOfCluster,
  featuresOfNetwork,
  featuresOfService,
  POOL_CHANGES,
  RESTARTS,
  requireFeatures,
  STORED_KINDS,
} from "@creel/shared/features";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { StoreView } from "../store/mod.ts";

/** Refuses a request that begins to use what some nodes lack. */
export function checkFeatures(request: ControlRequest, view: StoreView): void {
  const features = featuresOfRequest(request, view);
  if (features.length > 0) requireFeatures(features, view.nodes());
}

/** The features that a request begins to use. */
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
    case "restartService":
      return [RESTARTS];
    case "createNetwork":
      return featuresOfNetwork(kind.value.spec);
    case "updateCluster":
      return [
        ...added(featuresOfCluster(kind.value.spec), featuresOfCluster(view.cluster().spec)),
        ...(kind.value.addressPool ? [POOL_CHANGES] : []),
      ];
    case "writeObjects":
      return [STORED_KINDS];
    default:
      return [];
  }
}
