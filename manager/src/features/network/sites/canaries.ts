// Tells the proxies how to divide the visitors of a stack that has a canary.
import { hash } from "node:crypto";
import { isIP } from "node:net";
import { isDeepStrictEqual } from "node:util";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ProxyCanary } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { updatePlanOf } from "../../../state/feature-state/mod.ts";
import { perView, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { servedClaims } from "./claims.ts";

/** Undefined unless a service of the same stack has a canary. */
export function proxyCanaryOf(view: StoreView, service: Service): ProxyCanary | undefined {
  const canary = canariesOf(view).get(stackOf(service));
  return canary && { ...canary, version: updatePlanOf(view, service).canary ? service.specVersion : 0 };
}

/** By stack. A stack has one share, so that no visitor gets one service's new version with another one's old. */
const canariesOf = perView((view) => {
  const planned = view.list(ROLLOUTS).flatMap(({ id, plan }) => {
    const service = plan.canary && view.service(id);
    const canary = service && updatePlanOf(view, service).canary;
    return canary ? [{ ...canary, stack: stackOf(service) }] : [];
  });
  const canaries = new Map<string | undefined, Omit<ProxyCanary, "version">>();
  for (const { stack, id, secret } of planned) {
    if (stack === undefined || canaries.has(stack)) continue;
    const percents = planned.filter((each) => each.stack === stack).map(({ percent }) => percent);
    const claims = servedClaims(view).filter(({ service }) => stackOf(service) === stack);
    canaries.set(stack, {
      id,
      percent: percents.reduce((least: number, each) => Math.min(least, each ?? 0), 100),
      secret: percents.includes(undefined) ? "" : secret,
      cookie: `creel_canary_${hash("sha256", stack).slice(0, 10)}`,
      domains: sharedDomains(claims.map(({ route }) => route.host)),
    });
  }
  return canaries;
});

/** For each group of related hosts, the narrowest domain that contains them all. */
export function sharedDomains(hosts: string[]): string[] {
  const names = [...new Set(hosts)].filter((host) => host.includes(".") && !isIP(host));
  const labels = names.map((host) => host.split("."));
  const groups = Map.groupBy(labels, (each) => each.slice(-2).join("."));
  return [...groups.values()]
    .flatMap(([first = [], ...others]) => {
      if (others.length === 0 && first[0] !== "*") return [];
      const suffixes = first.map((_, i) => first.slice(i)).filter(([label]) => label !== "*");
      const common = suffixes.find((suffix) =>
        others.every((other) => isDeepStrictEqual(other.slice(-suffix.length), suffix)),
      );
      return common && common.length > 1 ? [common.join(".")] : [];
    })
    .sort();
}
