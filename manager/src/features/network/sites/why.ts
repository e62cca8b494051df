import type { Millis, Why, WhyCause } from "@creel/shared";
import { CreelError } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { HostCertificate, HttpRoute } from "@creel/shared/api/http-routes";
import { DASHBOARD_ID } from "@creel/shared/kinds/dashboard";
import { ACME_CERTIFICATES, httpSettings } from "@creel/shared/kinds/routes";
import { ANY_HOST, hostName } from "@creel/shared/policy";
import { nearest } from "@creel/shared/text";
import { newCause } from "../../../diagnostics/causes/format.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { isPublicName, wantsAcme, wildcardText } from "./certificates.ts";
import { claimsOf } from "./claims.ts";
import { routeFailure } from "./failures.ts";
import { changeBefore } from "./last-change.ts";
import { listRoutes } from "./list.ts";

const EXPIRY_NOTICE_MS = 14 * 24 * 3_600_000;
const SERVICE_CAUSES = 5;

/** The inputs of `whyRoute` that do not come from the stored routes. */
export interface RouteDiagnostics {
  whyService(id: string): Why;
  /** Why the name does not point to the cluster; empty if it does, or was not checked. */
  name: string;
  /** Problems reported by the proxies. `serviceId` is empty unless the problem is specific to one service. */
  problems: { text: string; serviceId: string }[];
}

/** The host of the routes that serve a name or URL; throws if there are none. */
export function routedHost(view: StoreView, nameOrUrl: string): string {
  const name = hostName(nameOrUrl.replace(/^https?:\/\//, "").split(/[/:]/)[0]!) ?? nameOrUrl.slice(0, 253);
  const { byHost } = claimsOf(view);
  const host = [name, name.replace(/^[^.]+/, "*"), ANY_HOST].find((candidate) => byHost.has(candidate));
  if (host !== undefined) return host;
  const suggestion = nearest(name, byHost.keys());
  throw new CreelError("no_such_route", {
    host: name,
    more: suggestion ? `; did you mean ${suggestion}?` : "",
  });
}

/** Explains the state and problems of a host's routes, for `creel why route`. */
export function whyRoute(
  view: StoreView,
  host: string,
  diagnostics: RouteDiagnostics,
  now: Millis,
): Omit<Why, "kind"> {
  const routes = listRoutes(view).filter(({ Host }) => Host === host);
  const certificate = routes.map(({ Certificate }) => Certificate).find(Boolean);
  const services = new Set(routes.filter(({ Redirect }) => !Redirect).map(({ ServiceID }) => ServiceID));
  const problems = diagnostics.problems.filter(
    ({ serviceId }) => serviceId === "" || services.has(serviceId),
  );
  const causes = [
    ...routes.flatMap((route) => taskCauses(route, diagnostics)),
    ...failureCauses(view, host, now),
    ...[...routes.map(({ Error: error }) => error), ...problems.map(({ text }) => text)].map((text) =>
      newCause("route", 0, text ?? ""),
    ),
    ...certificateCauses(view, certificate, now),
    newCause("dns", 0, diagnostics.name),
  ];
  const isFirst = (cause: WhyCause, i: number) => causes.findIndex(({ text }) => text === cause.text) === i;
  return {
    id: host,
    name: host,
    now,
    summary: [...routes.map(routeText), certificateText(certificate)].join("; "),
    stuck: "",
    causes: causes.filter((cause, i) => cause.text !== "" && isFirst(cause, i)),
  };
}

function routeText(route: HttpRoute): string {
  const { ID, Redirect, Maintenance, HostsInMaintenance, ServiceName, Tasks, Asleep } = route;
  if (Maintenance) return `${ID} is in maintenance, until you run \`creel route maintenance off ${ID}\``;
  const maintenanceNote = HostsInMaintenance
    ? `, but is in maintenance for ${HostsInMaintenance.join(", ")}`
    : "";
  if (Redirect) return `${ID} redirects to ${Redirect}${maintenanceNote}`;
  if (Asleep) return `${ID} routes to ${ServiceName}, which sleeps until the next request${maintenanceNote}`;
  return `${ID} routes to ${Tasks.Serving} of ${plural(Tasks.Desired, "task")} of ${ServiceName}${maintenanceNote}`;
}

function certificateText(certificate: HostCertificate | undefined): string {
  if (!certificate) return "it has no certificate";
  const issuers = { acme: certificate.Issuer, secret: "a secret", cluster: "the cluster's CA" };
  return `its certificate is from ${issuers[certificate.Source]}, valid until ${certificate.NotAfter.slice(0, 10)}`;
}

/** The failures that the proxies observed, each with the change that preceded it. */
function failureCauses(view: StoreView, host: string, now: Millis): WhyCause[] {
  const claims = claimsOf(view).byHost.get(host) ?? [];
  return claims.flatMap((claim) => {
    const failure = routeFailure(view, claim, now);
    if (!failure) return [];
    const { code, since, summary, detail } = failure;
    const change = changeBefore(view, claim.service, since);
    return [
      ...(code === "no-task"
        ? []
        : [newCause("site-failing", since, `${claim.route.id} ${summary}: ${detail}`)]),
      ...(change ? [newCause("deployment", change.at, change.text)] : []),
    ];
  });
}

function taskCauses(
  { Redirect, ServiceID, ServiceName, Tasks, Failure, Asleep }: HttpRoute,
  diagnostics: RouteDiagnostics,
): WhyCause[] {
  const hasAllTasks = Tasks.Serving > 0 && Tasks.Serving >= Tasks.Desired;
  if (Redirect || Asleep || Failure === "unreachable" || hasAllTasks) return [];
  if (ServiceID === DASHBOARD_ID) return [newCause("no-task", 0, "a manager is down: see creel node ls")];
  const { causes } = diagnostics.whyService(ServiceID);
  const lack = Tasks.Desired === 0 ? "is scaled to 0" : "has no healthy task";
  return [
    newCause("no-task", 0, Tasks.Serving > 0 ? "" : `${ServiceName} ${lack}`),
    ...causes.slice(0, SERVICE_CAUSES),
  ];
}

function certificateCauses(
  view: StoreView,
  certificate: HostCertificate | undefined,
  now: Millis,
): WhyCause[] {
  if (!certificate) return [];
  const { Host: host, Source, Failure, NotAfter, RenewAt } = certificate;
  const cause = (text: string, at = 0, until = 0) => [newCause("certificate", at, text, { until })];
  if (Failure) return cause(Failure.Message, Date.parse(Failure.Since), Date.parse(Failure.RetryAt));
  const left = Date.parse(NotAfter) - now;
  if (Source === "secret") {
    if (left > EXPIRY_NOTICE_MS) return [];
    const state = left > 0 ? "expires soon" : "has expired";
    return cause(`the certificate ${state}: replace it with \`creel secret rotate\``);
  }
  const isOn = httpSettings(view).acmeEmail !== "";
  if (isOn && view.of(ACME_CERTIFICATES).get(host)?.order) return cause("a certificate is being ordered");
  if (Source === "acme")
    return RenewAt ? [] : cause("the certificate will not be renewed, as ACME is turned off");
  if (host.startsWith("*.") && isPublicName(host.slice(2)) && !wantsAcme(view, host))
    return cause(wildcardText(host));
  if (!wantsAcme(view, host))
    return cause("clients must trust the cluster's CA, which `creel route ca` prints");
  if (isOn) return cause("a certificate is about to be ordered");
  return cause("no certificate is ordered until you run `creel swarm update --acme-email ADDRESS`");
}
