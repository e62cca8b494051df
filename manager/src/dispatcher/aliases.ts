import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { stackDomain } from "@creel/shared/stack";
import { isPreview, type StoreView, stackOf } from "../store/mod.ts";

/**
 * The DNS names that a service's aliases give it on a network. On another's network, a preview has them only in its stack's domain,
 * where its own tasks look first: production has the same aliases.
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
