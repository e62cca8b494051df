import { type Millis, maxOf } from "@creel/shared";
import { SiteFailureKind } from "@creel/shared/gen/cluster/v1/site_failures.ts";
import { nodeName } from "../../../diagnostics/causes/format.ts";
import { verdictOf } from "../../../diagnostics/causes/verdict.ts";
import { heldUntil } from "../../../orchestration/loops/connection-holds.ts";
import { backendTasks } from "../../../orchestration/loops/lost-tasks.ts";
import { isUnhealthy } from "../../../state/feature-state/mod.ts";
import { nodeCondition } from "../../../state/node-condition.ts";
import { acceptsTraffic, type StoreView } from "../../../state/store/mod.ts";
import { calleeOf } from "./callees.ts";
import { type Claim, maintenanceOf } from "./claims.ts";
import { isDashboard } from "./dashboard-route.ts";
import { currentFailure } from "./failure-watch.ts";

/** Why the visitors of a route get errors. */
export interface RouteFailure {
  code: "no-task" | "no-auth" | "unreachable" | "errors";
  since: Millis;
  /** Completes a sentence that starts with the route's name. */
  summary: string;
  /** The proxies' observation; empty if the service's own causes explain the failure. */
  detail: string;
  /** A planned replacement takes longer than the proxy holds requests. */
  isOverdue?: boolean;
}

/**
 * The route's current failure, if any. A route is not failing while it is scaled to 0, starting its first tasks, or holding
 * requests.
 */
export function routeFailure(view: StoreView, claim: Claim, now: Millis): RouteFailure | undefined {
  const { route, service } = claim;
  const name = service.spec?.name ?? service.id;
  if (route.redirect || isDashboard(service) || maintenanceOf(view, claim)) return undefined;
  const auth = route.rules?.forwardAuth && calleeOf(view, service.spec, route.rules.forwardAuth);
  if (auth && auth.state !== "found") {
    const since = service.meta?.updatedAt ?? now;
    const summary = "is down: its forward-auth service is unreachable";
    return { code: "no-auth", since, summary, detail: auth.error };
  }
  if (!view.recordsOfService(service.id).some(acceptsTraffic)) {
    const { shortfall, replicas } = verdictOf(view, service, now);
    if (replicas.desired === 0) return undefined;
    const backends = backendTasks(view, service);
    const fallback = backends.find(({ nodeId }) => nodeCondition(view, nodeId) === "reachable");
    const summary = fallback
      ? `may be down: its requests go to ${nodeName(view, fallback.nodeId)}, which no longer reports the health of ${name}`
      : backends.some(isUnhealthy)
        ? `may be down: its requests go to unhealthy tasks of ${name}`
        : `is down: no task of ${name} is ready`;
    const failure = { code: "no-task", summary, detail: "" } as const;
    const until = heldUntil(view, service);
    if (until !== undefined) return now < until ? undefined : { ...failure, since: until, isOverdue: true };
    if (shortfall?.code === "starting") return undefined;
    const changedAt = maxOf([0, ...replicas.tasks.map(({ updatedAt }) => updatedAt)]);
    return { ...failure, since: shortfall?.since ?? (changedAt || now) };
  }
  const recorded = currentFailure(view, claim);
  if (!recorded) return undefined;
  const { since, fault, detail } = recorded;
  return fault === SiteFailureKind.SITE_FAILURE_UNREACHABLE
    ? { code: "unreachable", since, summary: `is down: no task of ${name} can be reached`, detail }
    : { code: "errors", since, summary: "returns errors for most requests", detail };
}
