import { CreelError } from "@creel/shared";
import {
  featuresOfCluster,
  featuresOfService,
  OLDEST_PEER_LEVEL,
  SHARED_DASHBOARD,
} from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dashboardOf } from "@creel/shared/kinds/dashboard";
import { hostnameOf } from "@creel/shared/node-name";
import { tooOldError } from "@creel/shared/version";
import type { StoreView } from "../../state/store/mod.ts";

/** Throws if a prospective manager's feature level is too low to preserve all of the stored state. */
export function requireLevelOfManager(node: Node, level: number, view: StoreView): void {
  if (level < OLDEST_PEER_LEVEL) throw tooOldError([hostnameOf(node)]);
  const unsupported = [
    ...featuresOfCluster(view.cluster().spec),
    ...view.services().flatMap(({ spec }) => featuresOfService(spec)),
    ...(dashboardOf(view) ? [SHARED_DASHBOARD] : []),
  ].find((feature) => feature.level > level);
  const nodes = hostnameOf(node);
  if (unsupported) throw new CreelError("managers_outdated", { what: unsupported.what, nodes });
}
