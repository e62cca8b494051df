import type { Millis } from "@creel/shared";
import type { Finding } from "../../diagnostics/causes/finding.ts";
import type { ServiceHealth } from "../../diagnostics/status/services.ts";
import { type StoreView, stackOf } from "../../state/store/mod.ts";
import { claimsOf } from "./claims.ts";
import { routeFailure } from "./failures.ts";
import { changeBefore } from "./last-change.ts";

/** For a site without tasks, or without the service of its authentication. The proxies' findings have waited already. */
const ALERT_DELAY_MS = 30_000;

/**
 * The routes whose visitors get errors. Their services are not well, whatever their tasks do. If a service lacks its tasks, that is
 * the problem from which the site's follows, so it gets the way back too: an alert tells only of the first.
 */
export function siteFindings(view: StoreView, services: ServiceHealth[], now: Millis): Finding[] {
  const byId = new Map(services.map((each) => [each.service.id, each]));
  const advised = new Set<Finding>();
  return [...claimsOf(view).served.values()].flatMap((claim): Finding[] => {
    const { route, service } = claim;
    const [health, failure] = [byId.get(service.id), routeFailure(view, claim, now)];
    if (!health || !failure) return [];
    const { code, since, summary, detail } = failure;
    const lacking =
      code === "no-task" ? health.findings.find(({ ID }) => ID === `service/${service.id}`) : undefined;
    // Its tasks are stopped on purpose, as for a move of their volume. Until their processes exit, no replica is missing.
    const isPending = lacking ? lacking.Severity === "pending" : code === "no-task" && health.isOnHold;
    if (isPending && !failure.isOverdue) return [];
    const own = isPending ? undefined : lacking;
    const advice = () => changeBefore(view, service, since)?.text ?? [];
    if (own && !own.CausedBy && !advised.has(own)) {
      const { causes } = own;
      own.causes = () => causes().concat(advice());
      advised.add(own);
    }
    if (!own) health.state = code === "errors" ? "degraded" : "down";
    // one alert tells of both
    const silent = health.findings.find(({ Kind }) => Kind === "not-listening");
    if (silent && code === "unreachable") silent.CausedBy ??= `site/${route.id}`;
    const name = service.spec?.name ?? service.id;
    return [
      {
        ID: `site/${route.id}`,
        Kind: "site-failing",
        Severity: "critical",
        Subject: { Kind: "route", ID: service.id, Name: route.host },
        Summary: `${route.id.replace(/\/$/, "")} ${summary}`,
        since,
        alertDelay: code === "no-task" || code === "no-auth" ? ALERT_DELAY_MS : 0,
        silencedWith: [name, stackOf(service) ?? name],
        causes: () => (own ? [] : [detail, advice()].flat().filter(Boolean)),
        ...(own && { CausedBy: own.CausedBy ?? own.ID }),
      },
    ];
  });
}
