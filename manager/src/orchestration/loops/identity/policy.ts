import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { type Identity, policyOf } from "@creel/shared/policy";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

const deployedStacks = new WeakMap<StoreView, Set<string>>();

/** Whether `creel up` has deployed its stack. So a service keeps its identity while a profile or another file leaves it out. */
export function isComposeService(view: StoreView, service: Service | undefined): boolean {
  const stack = stackOf(service);
  const list = (): Set<string> =>
    new Set(
      view
        .of(DEPLOYMENTS)
        .list()
        .map((each) => each.stack),
    );
  return !!stack && deployedStacks.getOrInsertComputed(view, list).has(stack);
}

/** What the service's replicas keep from one task to the next. */
export function identityOf(view: StoreView, service: Service): Identity {
  const context = isComposeService(view, service) ? { awaitedAs: [], looksOneOff: false } : undefined;
  return policyOf(service.spec, context).identity;
}
