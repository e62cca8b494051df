import type { Millis } from "@creel/shared";
import type { DetectedProblem } from "../../../diagnostics/causes/problem.ts";
import type { ServiceHealth } from "../../../diagnostics/status/services.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { servedClaims } from "./claims.ts";
import { routeFailure } from "./failures.ts";
import { changeBefore } from "./last-change.ts";

/**
 * Applies to a site without tasks or without its forward-auth service. Failures detected by the proxies are already debounced.
 */
const ALERT_DELAY_MS = 30_000;

/**
 * Reports the routes whose visitors get errors, and marks their entries in `services` as degraded or down, regardless of task
 * state.
 *
 * If the service has no tasks, the site's problem is a consequence of the service's. Only the root cause triggers an alert, so
 * the rollback advice is added to the service's problem.
 */
export function siteProblems(view: StoreView, services: ServiceHealth[], now: Millis): DetectedProblem[] {
  const byId = new Map(services.map((each) => [each.service.id, each]));
  const advised = new Set<DetectedProblem>();
  return servedClaims(view).flatMap((claim): DetectedProblem[] => {
    const { route, service } = claim;
    const [health, failure] = [byId.get(service.id), routeFailure(view, claim, now)];
    if (!health || !failure) return [];
    const { code, since, summary, detail } = failure;
    const serviceProblem =
      code === "no-task" ? health.problems.find(({ ID }) => ID === `service/${service.id}`) : undefined;
    // The tasks may be stopped on purpose, as for a volume move. Until their processes exit, no replica counts as missing.
    const isPending = serviceProblem
      ? serviceProblem.Severity === "pending"
      : code === "no-task" && health.isOnHold;
    if (isPending && !failure.isOverdue) return [];
    const rootCause = isPending ? undefined : serviceProblem;
    const advice = () => changeBefore(view, service, since)?.text ?? [];
    if (rootCause && !rootCause.CausedBy && !advised.has(rootCause)) {
      const { causes } = rootCause;
      rootCause.causes = () => causes().concat(advice());
      advised.add(rootCause);
    }
    if (!rootCause) health.state = code === "errors" ? "degraded" : "down";
    // link the two problems, so that they produce one alert
    const notListening = health.problems.find(({ Kind }) => Kind === "not-listening");
    if (notListening && code === "unreachable") notListening.CausedBy ??= `site/${route.id}`;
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
        causes: () => (rootCause ? [] : [detail, advice()].flat().filter(Boolean)),
        ...(rootCause && { CausedBy: rootCause.CausedBy ?? rootCause.ID }),
      },
    ];
  });
}
