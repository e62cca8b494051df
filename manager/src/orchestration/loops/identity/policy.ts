import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Identity, policyOf } from "@creel/shared/policy";
import { isComposeService } from "../../../state/feature-state/compose-services.ts";
import type { StoreView } from "../../../state/store/mod.ts";

/** Whether the service's replicas keep their container and host name across tasks. */
export function identityOf(view: StoreView, service: Service): Identity {
  const context = isComposeService(view, service) ? { awaitedAs: [], looksOneOff: false } : undefined;
  return policyOf(service.spec, context).identity;
}
