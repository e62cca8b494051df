// Resolves and authorizes a route's callees: the services that it calls for forward authentication and error pages.

import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { matchesStack, Owners } from "@creel/shared/owners";
import { type LabelledRoute, nameCandidates, policyOf } from "@creel/shared/policy";
import type { ServiceUrl } from "@creel/shared/route-rules";
import { STACK_LABEL } from "@creel/shared/stack";
import type { StoreView } from "../../../state/store/mod.ts";

/** The service that a label refers to, or the reason why the route cannot call it. */
export type Callee =
  | { state: "found"; name: string }
  | { state: "missing" | "forbidden"; name: string; error: string };

const ownersByView = new WeakMap<StoreView, Owners>();

function stackOf(view: StoreView, spec: ServiceSpec): string | undefined {
  if (STACK_LABEL in spec.labels || !spec.name.includes("_")) return spec.labels[STACK_LABEL];
  return ownersByView.getOrInsertComputed(view, () => new Owners(view)).stackOf(spec);
}

/**
 * Resolves a callee. The access rule does not depend on who wrote the label, and is applied again whenever the routing table is
 * built. A dangling name therefore cannot resolve into another stack later. `planned` holds specs that are about to be stored.
 */
export function calleeOf(
  view: StoreView,
  caller: ServiceSpec,
  { service: written }: ServiceUrl,
  planned: ServiceSpec[] = [],
): Callee {
  const spec = nameCandidates(caller, written)
    .map((name) => planned.find((each) => each.name === name) ?? view.serviceByName(name)?.spec)
    .find(Boolean);
  if (!spec) return { state: "missing", name: written, error: `there is no service ${written}` };
  const { name, task } = spec;
  const stack = stackOf(view, caller);
  // only admins can create services outside a stack
  const isAllowed =
    stack === undefined ||
    stack === stackOf(view, spec) ||
    policyOf(spec).sharedWith.some((given) => given === "*" || matchesStack(given, stack));
  if (!isAllowed) {
    const error = `service ${name} is not in the stack ${stack}: it needs the label creel.stacks=${stack}`;
    return { state: "forbidden", name, error };
  }
  if (task?.hostNetwork)
    return {
      state: "forbidden",
      name,
      error: `service ${name} is in the host's network, with all its ports`,
    };
  return { state: "found", name };
}

/** The route's missing or forbidden callees, each with an error that names the label. */
export function calleeProblems(
  view: StoreView,
  caller: ServiceSpec,
  { id, rules }: LabelledRoute,
  planned: ServiceSpec[] = [],
): Exclude<Callee, { state: "found" }>[] {
  const urls = { "forward-auth": rules?.forwardAuth, "error-page": rules?.errorPage };
  return Object.entries(urls).flatMap(([key, url]) => {
    const callee = url && calleeOf(view, caller, url, planned);
    if (!callee || callee.state === "found") return [];
    return [{ ...callee, error: `${key} of route ${id}: ${callee.error}` }];
  });
}
