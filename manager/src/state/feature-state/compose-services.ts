// The services that behave as in Compose, not as in Swarm.
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { isPerNode, type StoreView, stackOf } from "../store/mod.ts";

const deployedStacks = new WeakMap<StoreView, Set<string>>();

/**
 * Whether `creel up` has deployed the service's stack. Decided per stack, so that a service keeps its identity while a profile
 * or another compose file omits it.
 */
export function isComposeService(view: StoreView, service: Pick<Service, "spec"> | undefined): boolean {
  const stack = stackOf(service);
  const list = (): Set<string> => new Set(view.list(DEPLOYMENTS).map((each) => each.stack));
  return !!stack && deployedStacks.getOrInsertComputed(view, list).has(stack);
}

/** The written volumes that the service's replicas share, as in Compose. In Swarm, each node has its own. */
export function volumesOfAllReplicas(view: StoreView, service: Pick<Service, "spec">): string[] {
  const { members, placement } = service.spec.task;
  if (members || placement?.maxReplicas || isPerNode(service) || !isComposeService(view, service)) return [];
  return policyOf(service.spec)
    .data.volumes.filter(({ source, readOnly }) => !readOnly && !isTemplate(source))
    .map(({ source }) => source);
}
