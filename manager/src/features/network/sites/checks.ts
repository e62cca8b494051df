// Validates routes before a service or secret is changed.

import { isDeepStrictEqual } from "node:util";
import { CreelError, invalid } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dashboardOf } from "@creel/shared/kinds/dashboard";
import { httpSettings } from "@creel/shared/kinds/routes";
import { type LabelledRoute, policyOf, secretsOfRoute, sectionLabels } from "@creel/shared/policy";
import { dataOf } from "../../../state/secrets-and-configs.ts";
import { isJob, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { calleeProblems } from "./callees.ts";
import { wildcardText } from "./certificates.ts";
import {
  type Claim,
  claimsOf,
  HTTP_PORT,
  HTTPS_PORT,
  publisherOf,
  publishes,
  servedClaims,
} from "./claims.ts";
import { dnsDomainOf } from "./dns-domains.ts";
import { describePortConflict, holdersOf } from "./port-holders.ts";
import { findRedirectLoop } from "./redirect-loops.ts";
import { readSecrets, secretNamed } from "./secrets.ts";

const MAX_ROUTES = 5_000;

/** Checks the resolved spec of a service, whose id is empty if it is new. Returns warnings. */
export function checkRoutes(id: string, spec: ServiceSpec, view: StoreView): string[] {
  const existing = view.service(id);
  checkProxyPorts(id, spec, view);
  const isUnchanged = isDeepStrictEqual(
    sectionLabels(spec, "routes"),
    sectionLabels(existing?.spec, "routes"),
  );
  const { routes } = policyOf(spec);
  if (routes.length === 0) return [];
  const reason = unroutableReason(spec, routes, view);
  if (reason && !(isUnchanged && unroutableReason(existing!.spec, routes, view))) throw invalid(reason);
  if (isUnchanged) return [];
  const { served } = claimsOf(view);
  if (served.size - policyOf(existing?.spec).routes.length + routes.length > MAX_ROUTES)
    throw invalid(`a cluster has at most ${MAX_ROUTES} routes`);
  for (const route of routes) {
    if (route.host === dashboardOf(view)?.host)
      throw new CreelError("host_of_dashboard", { host: route.host });
    const owner = served.get(route.id)?.service;
    if (owner && owner.id !== id)
      throw new CreelError("route_taken", { route: route.id, service: owner.spec.name });
    const { error } = readSecrets(view, spec, route);
    if (error !== "") throw invalid(error);
  }
  checkCallees(spec, routes, view);
  return [
    ...checkLoops(id, spec, routes, view),
    ...portWarnings(id, spec, view),
    ...wildcardWarnings(routes, view),
  ];
}

/**
 * A stack's services are created one by one, so a short name may refer to a service that does not exist yet.
 * `checkStackCallees` covers that case.
 */
function checkCallees(spec: ServiceSpec, routes: LabelledRoute[], view: StoreView): void {
  for (const { state, name, error } of routes.flatMap((route) => calleeProblems(view, spec, route, [spec])))
    if (stackOf({ spec }) === undefined || (state === "forbidden" && name.includes("_")))
      throw invalid(error);
}

/** Rejects a deployment whose routes refer to a missing or forbidden service. */
export function checkStackCallees(services: { spec: ServiceSpec }[], view: StoreView): void {
  const specs = services.map(({ spec }) => spec);
  for (const spec of specs) {
    const [problem] = policyOf(spec).routes.flatMap((route) => calleeProblems(view, spec, route, specs));
    if (problem) throw invalid(`service ${spec.name}: ${problem.error}`);
  }
}

/**
 * Rejects new redirect loops. Only warns if the redirect already existed, or if a later service of the stack may claim its
 * target.
 */
function checkLoops(id: string, spec: ServiceSpec, routes: LabelledRoute[], view: StoreView): string[] {
  const redirecting = routes.filter(({ redirect }) => redirect !== "");
  if (redirecting.length === 0) return [];
  const others = servedClaims(view).flatMap(({ route, service }) => (service.id === id ? [] : [route]));
  const byHost = Map.groupBy([...routes, ...others], ({ host }) => host);
  const [own, before] = [new Set(routes), new Set(policyOf(view.service(id)?.spec).routes.map(redirectOf))];
  return redirecting.flatMap((route) => {
    const loop = findRedirectLoop(route, own, byHost);
    if (!loop) return [];
    const text = `route ${route.id} redirects to itself by ${route.redirect}: name a host or path of another route, or use creel.http.redirects`;
    if (before.has(redirectOf(route)) || (loop === "longer" && stackOf({ spec }) !== undefined))
      return [text];
    throw invalid(text);
  });
}

const redirectOf = ({ id, redirect }: LabelledRoute): string => `${id} ${redirect}`;

function unroutableReason(spec: ServiceSpec, routes: LabelledRoute[], view: StoreView): string | undefined {
  if (isJob({ spec })) return "a job cannot have routes";
  const { networks } = spec.task;
  const isInternalOnly =
    networks.length > 0 && networks.every(({ target }) => view.network(target)?.spec?.internal);
  return isInternalOnly && routes.some(({ redirect }) => redirect === "")
    ? "routes cannot reach the service, because all of its networks are internal: add one that is not"
    : undefined;
}

/** Rejects publishing a port that the proxies use for other services' routes. */
function checkProxyPorts(id: string, spec: ServiceSpec, view: StoreView): void {
  for (const port of [HTTP_PORT, HTTPS_PORT]) {
    if (!publishes(spec, port) || publisherOf(view, port)) continue;
    const claim = servedClaims(view).find(({ service }) => service.id !== id);
    if (claim) throw new CreelError("port_of_routes", { port, route: claim.route.id });
  }
}

function portWarnings(id: string, spec: ServiceSpec, view: StoreView): string[] {
  return [HTTP_PORT, HTTPS_PORT].flatMap((port) => {
    const stored = publisherOf(view, port);
    const other = stored?.id === id ? undefined : stored?.spec;
    const publisher = publishes(spec, port) ? spec : other;
    const text = describePortConflict(view, port, publisher?.name);
    if (text) return [text];
    return holdersOf(view, port).map(
      ({ hostname, program }) =>
        `${hostname} serves no routes on port ${port}, which is in use by ${program || "another program"}`,
    );
  });
}

function wildcardWarnings(routes: LabelledRoute[], view: StoreView): string[] {
  if (httpSettings(view).acmeEmail === "") return [];
  const lacking = routes.filter(
    ({ host, https, certificate }) => host.startsWith("*.") && https !== "off" && certificate.length === 0,
  );
  const hosts = [...new Set(lacking.map(({ host }) => host))];
  return hosts.filter((host) => !dnsDomainOf(httpSettings(view), host)).map(wildcardText);
}

function readersOf(secretId: string, view: StoreView): Claim[] {
  return servedClaims(view).filter(({ route, service }) =>
    secretsOfRoute(route).some((name) => secretNamed(view, service.spec, name)?.id === secretId),
  );
}

/** Rejects removing a secret that a route uses. */
export function checkSecretRemoval(secretId: string, view: StoreView): void {
  const [reader] = readersOf(secretId, view);
  if (!reader) return;
  const services = `service: ${reader.service.spec.name} (route ${reader.route.id})`;
  throw new CreelError("secret_in_use", { name: view.secret(secretId)!.spec.name, services });
}

/** Rejects a secret value that a route could not parse. */
export function checkSecretValue(secretId: string, value: Uint8Array, view: StoreView): void {
  for (const { route, service } of readersOf(secretId, view)) {
    const { error } = readSecrets(view, service.spec, route, (it) =>
      it.id === secretId ? value : dataOf(it),
    );
    if (error !== "") throw invalid(error);
  }
}
