import { compareIds } from "@creel/shared";
import type { HostCertificate, HttpRoute } from "@creel/shared/api/http-routes";
import { timeText } from "@creel/shared/cron";
import { SiteFailureKind } from "@creel/shared/gen/cluster/v1/site_failures.ts";
import { ACME_CERTIFICATES, httpSettings } from "@creel/shared/kinds/routes";
import { lacksAddress } from "../../../diagnostics/causes/members.ts";
import { expectedReplicas, isStablyAsleep } from "../../../state/feature-state/mod.ts";
import { mayServePort } from "../../../state/serving/ports.ts";
import {
  acceptsTraffic,
  isWanted,
  type StoreView,
  stackOf,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { calleeProblems } from "./callees.ts";
import { certificateOf, orderedAs, wantsAcme } from "./certificates.ts";
import { type Claim, claimsOf, HTTP_PORT, HTTPS_PORT, maintenanceOf, publisherOf } from "./claims.ts";
import { dashboardServers, isDashboard } from "./dashboard-route.ts";
import { currentFailure } from "./failure-watch.ts";
import { hostMaintenancesOf } from "./maintenance.ts";
import { describePortConflict } from "./port-holders.ts";
import { secretsOf } from "./secrets.ts";

const FAILURES: Partial<Record<SiteFailureKind, HttpRoute["Failure"]>> = {
  [SiteFailureKind.SITE_FAILURE_ERRORS]: "errors",
  [SiteFailureKind.SITE_FAILURE_UNREACHABLE]: "unreachable",
};

/** All routes as the REST API lists them, by host and path. */
export function listRoutes(view: StoreView): HttpRoute[] {
  const { served, shadowed } = claimsOf(view);
  if (served.size === 0) return [];
  const [http, https] = [HTTP_PORT, HTTPS_PORT].map((port) =>
    describePortConflict(view, port, publisherOf(view, port)?.spec.name),
  );
  const errorOf = ({ route, service }: Claim) =>
    secretsOf(view, service.spec, route).error ||
    (service.spec && calleeProblems(view, service.spec, route)[0]?.error) ||
    (route.https !== "off" && https) ||
    http!;
  const ownerText = ({ route }: Claim) =>
    `service ${(served.get(route.id) ?? served.get(`${route.host}/`))!.service.spec.name} has this host and path too, and gets the requests`;
  return [
    ...[...served.values()].map((claim) => toRoute(view, claim, errorOf(claim))),
    ...shadowed.map((claim) => toRoute(view, claim, ownerText(claim))),
  ].sort((a, b) => compareIds(a.ID, b.ID));
}

const slotOf = ({ slot, nodeId }: TaskRecord) => slot || nodeId;

function toRoute(view: StoreView, { route, service }: Claim, error: string): HttpRoute {
  const tasks = view.recordsOfService(service.id);
  const isServing = (task: TaskRecord): boolean =>
    acceptsTraffic(task) && (task.specVersion !== service.specVersion || mayServePort(task, route.port));
  const mode = service.spec?.mode;
  const fault = currentFailure(view, { route, service })?.fault;
  const maintenance = maintenanceOf(view, { route, service });
  const hosts = Object.keys(hostMaintenancesOf(view, { route, service })).sort();
  return {
    ID: route.id,
    Host: route.host,
    Path: route.path,
    ServiceID: service.id,
    ServiceName: service.spec.name,
    Stack: stackOf(service),
    Redirect: route.redirect || undefined,
    Maintenance: maintenance && {
      Since: timeText(maintenance.meta?.createdAt ?? 0),
      Allow: maintenance.allow,
    },
    HostsInMaintenance: hosts.length > 0 ? hosts : undefined,
    Tasks: isDashboard(service)
      ? managerCounts(view)
      : {
          // during an update, two tasks of a replica may serve
          Serving:
            fault === SiteFailureKind.SITE_FAILURE_UNREACHABLE || lacksAddress(view, service)
              ? 0
              : new Set(tasks.filter(isServing).map(slotOf)).size,
          Desired:
            mode?.$case === "replicated"
              ? expectedReplicas(view, service)
              : new Set(tasks.filter(isWanted).map(slotOf)).size,
        },
    Asleep: isStablyAsleep(view, service) || undefined,
    Certificate: route.https === "off" ? undefined : toCertificate(view, route.host),
    Error: error || undefined,
    Failure: fault === undefined ? undefined : FAILURES[fault],
  };
}

function managerCounts(view: StoreView): HttpRoute["Tasks"] {
  const { all, up } = dashboardServers(view);
  return { Serving: up.length, Desired: all.length };
}

function toCertificate(view: StoreView, host: string): HostCertificate | undefined {
  const served = certificateOf(view, host);
  if (!served) return undefined;
  const { source, signed } = served;
  const isOrdered = httpSettings(view).acmeEmail !== "" && wantsAcme(view, host);
  const { failure, isRequested } = (isOrdered && view.of(ACME_CERTIFICATES).get(orderedAs(view, host))) || {};
  return {
    Host: host,
    Source: source,
    Issuer: signed.issuer,
    NotBefore: timeText(signed.notBefore),
    NotAfter: timeText(signed.notAfter),
    RenewAt: source === "cluster" || (source === "acme" && isOrdered) ? timeText(signed.renewAt) : undefined,
    Renewing: isRequested || undefined,
    Failure: failure && {
      Message: failure.message,
      Since: timeText(failure.since),
      Attempts: failure.attempts,
      RetryAt: timeText(failure.retryAt),
    },
  };
}
