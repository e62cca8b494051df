// A service's route labels, grouped by their prefix, for code that rewrites them.
import { ROUTE_LABEL, routePrefix } from "../labels/table.ts";
import { policyOf } from "./policy.ts";
import type { LabelledRoute } from "./routes.ts";
import { sectionLabels } from "./settings.ts";
import type { PolicySpec } from "./spec.ts";

/** The routes that share a prefix in the labels. */
export interface RouteGroup {
  prefix: string;
  /** The labels, without the prefix. */
  options: Record<string, string>;
  routes: LabelledRoute[];
}

export function routeGroupsOf(spec: PolicySpec | undefined): RouteGroup[] {
  const labels = sectionLabels(spec, "routes");
  const groups = Map.groupBy(Object.entries(labels), ([name]) => routePrefix(name, labels));
  return [...groups].map(([prefix, entries]) => ({
    prefix,
    options: Object.fromEntries(entries.map(([name, value]) => [name.slice(prefix.length), value])),
    routes: policyOf({ labels: Object.fromEntries(entries) }).routes,
  }));
}

/** The prefix for a new route, which is called `name` and a number. */
export function unusedRoutePrefix(spec: PolicySpec, name: string): string {
  const labels = sectionLabels(spec, "routes");
  for (let number = 1; ; number++) {
    const prefix = `${ROUTE_LABEL}${name}${number}.`;
    if (!(`${prefix}hosts` in labels)) return prefix;
  }
}
