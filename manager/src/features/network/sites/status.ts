import type { Millis } from "@creel/shared";
import type { HostCertificate, HttpRoute } from "@creel/shared/api/http-routes";
import type { DetectedProblem } from "../../../diagnostics/causes/problem.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { listRoutes } from "./list.ts";

/** A certificate is about to expire within this time, or within a sixth of its lifetime if that is less. */
const EXPIRING_MS = 14 * 86_400_000;
/** CAs have transient failures, and a new DNS record needs time to propagate. */
const ORDER_ALERT_DELAY_MS = 15 * 60_000;
const ROUTE_ALERT_DELAY_MS = 30_000;

/** Routes that are not served as their labels say, and hosts whose certificates are not renewed. */
export function routeProblems(view: StoreView, now: Millis): DetectedProblem[] {
  const problems = listRoutes(view).flatMap((route) => {
    const { Host, ServiceID, ServiceName, Stack, Certificate, Error: error } = route;
    const common = {
      Subject: { Kind: "route", ID: ServiceID, Name: Host } as const,
      silencedWith: [ServiceName, Stack ?? ServiceName],
    };
    const changedAt = view.service(ServiceID)?.meta?.updatedAt ?? now;
    const found = [
      error && misconfiguredRoute(route, error, changedAt),
      Certificate && failingCertificate(Certificate, now),
    ];
    return found.flatMap((each) => (each ? [{ ...common, ...each }] : []));
  });
  // deduplicate: the routes of a host share one certificate
  return [...new Map(problems.map((each) => [each.ID, each])).values()];
}

type RouteProblem = Omit<DetectedProblem, "Subject">;

function misconfiguredRoute({ ID, ServiceName }: HttpRoute, error: string, since: Millis): RouteProblem {
  return {
    ID: `route/${ServiceName}/${ID}`,
    Kind: "route-failed",
    Severity: "warning",
    Summary: `the route ${ID} of ${ServiceName} is not served as configured`,
    since,
    alertDelay: ROUTE_ALERT_DELAY_MS,
    causes: () => [error],
  };
}

function failingCertificate(certificate: HostCertificate, now: Millis): RouteProblem | undefined {
  const { Host, Source, NotBefore, NotAfter, Failure } = certificate;
  const end = Date.parse(NotAfter);
  const expiringFrom = end - Math.min(EXPIRING_MS, (end - Date.parse(NotBefore)) / 6);
  if (!Failure && now < expiringFrom) return undefined;
  const expiry = `${now < end ? "expires" : "expired"} on ${NotAfter.slice(0, 10)}`;
  const renewal =
    Source === "secret"
      ? "it comes from a secret: replace it with creel secret rotate"
      : "it was not renewed in time";
  const failed =
    Source === "acme"
      ? `the certificate of ${Host} is failing to renew, and ${expiry}`
      : `${Host} cannot get a certificate from the certificate authority`;
  return {
    ID: `certificate/${Host}`,
    Kind: "certificate-failed",
    Severity: now < end ? "warning" : "critical",
    Summary: Failure ? failed : `the certificate of ${Host} ${expiry}`,
    since: Failure ? Date.parse(Failure.Since) : expiringFrom,
    alertDelay: now < expiringFrom ? ORDER_ALERT_DELAY_MS : 0,
    causes: () => [Failure?.Message ?? renewal],
  };
}
