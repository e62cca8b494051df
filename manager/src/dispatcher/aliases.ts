import { replicaAliases } from "@creel/shared/compose-names";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { stackDomain } from "@creel/shared/stack";
import { isPreview } from "../state/feature-state/mod.ts";
import { type StoreView, stackOf } from "../state/store/mod.ts";

/**
 * The DNS names for a service's aliases on a network. On another stack's network, a preview gets only names qualified by its
 * stack's domain, which its tasks search first. The bare aliases would collide with production's.
 */
export function aliasNames(view: StoreView, service: Service, networkId: string, suffix = ""): string[] {
  const attachment = service.spec.task.networks.find(({ target }) => target === networkId);
  const aliases = (attachment?.aliases ?? []).map((alias) => alias + suffix);
  const stack = stackOf(service);
  if (stack === undefined) return aliases;
  const inStack = aliases.map((alias) => `${alias}.${stackDomain(stack)}`);
  const isGuest = isPreview(view, stack) && stackOf(view.network(networkId)) !== stack;
  return isGuest ? inStack : [...aliases, ...inStack];
}

/** The DNS names that Compose gives one replica, such as `shop-web-1`. */
export function replicaNames(service: Service, slot: number): string[] {
  const stack = stackOf(service);
  const { name: serviceName, labels: serviceLabels, task: spec } = service.spec;
  const names = replicaAliases({ serviceName, serviceLabels, slot, spec });
  return stack ? names.flatMap((name) => [name, `${name}.${stackDomain(stack)}`]) : [];
}
