import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { type Identity, policyOf } from "@creel/shared/policy";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

const deployedStacks = new WeakMap<StoreView, Set<string>>();

/**
 * Whether `creel up` has deployed the service's stack. Decided per stack, so that a service keeps its identity while a profile
 * or another compose file omits it.
 */
export function isComposeService(view: StoreView, service: Service | undefined): boolean {
  const stack = stackOf(service);
  const list = (): Set<string> => new Set(view.list(DEPLOYMENTS).map((each) => each.stack));
  return !!stack && deployedStacks.getOrInsertComputed(view, list).has(stack);
}

/** Whether the service's replicas keep their container and host name across tasks. */
export function identityOf(view: StoreView, service: Service): Identity {
  const context = isComposeService(view, service) ? { awaitedAs: [], looksOneOff: false } : undefined;
  return policyOf(service.spec, context).identity;
}
