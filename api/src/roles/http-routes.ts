import { invalid, messageOf } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dashboardOf } from "@creel/shared/kinds/dashboard";
import { directoryOf } from "@creel/shared/kinds/users";
import {
  ANY_HOST,
  type LabelledRoute,
  nameCandidates,
  policyOf,
  secretsOfRoute,
  validPolicyOf,
} from "@creel/shared/policy";
import { matchesHost } from "./grants.ts";
import type { Scope } from "./scope.ts";

/**
 * Lists the hosts and secrets in a service's HTTP routes that belong to another stack. Those already in
 * `existing` are allowed.
 */
export function unlistedInRoutes(
  scope: Scope,
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
): string[] {
  if (!policyOf(spec).wantsRoutes) return [];
  const before = policyOf(existing).routes;
  const others = scope.view.services().filter((service) => !scope.owns(service.spec));
  const taken = new Set(others.flatMap((service) => policyOf(service.spec).routes.map(({ host }) => host)));
  const takenWildcards = new Set([...taken].map(wildcardOf));
  // another path of a host, or a name below a wildcard, would get requests that go to the other stack today
  const isOfOthers = (host: string) =>
    taken.has(host) || taken.has(wildcardOf(host)) || takenWildcards.has(host);
  const reserved = (directoryOf(scope.view)?.users ?? []).flatMap(({ stacks, grants }) =>
    stacks.some((stack) => scope.user.stacks.includes(stack)) ? [] : (grants?.hostnames ?? []),
  );
  const isTaken = (host: string) =>
    !scope.granted.hostname(host) &&
    (isOfOthers(host) || matchesHost(reserved, host) || reserved.map(wildcardOf).includes(host));
  const [ids, secrets] = [new Set(before.map(({ id }) => id)), new Set(before.flatMap(secretsOfRoute))];
  const routes = checkedRoutesOf(spec);
  const named = [...new Set(routes.flatMap(secretsOfRoute))].filter((name) => !secrets.has(name));
  return [
    ...(routes.some(({ id, host }) => !ids.has(id) && host === ANY_HOST)
      ? ["the host *, which matches all hosts"]
      : []),
    ...routes
      .filter(({ id, host }) => !ids.has(id) && host !== ANY_HOST && isTaken(host))
      .map(({ host }) => `the host ${host} of another stack${scope.granted.hint("hostname", host)}`),
    ...named.filter((name) => !mayMean(scope, spec, name)).map((name) => `the secret ${name}`),
  ];
}

/** A deployment has many services, so the error for an invalid label names this one. */
function checkedRoutesOf(spec: ServiceSpec): LabelledRoute[] {
  try {
    return validPolicyOf(spec, "routes").routes;
  } catch (error) {
    throw invalid(`service ${spec.name}: ${messageOf(error)}`);
  }
}

function wildcardOf(host: string): string {
  return `*${host.slice(host.indexOf("."))}`;
}

/**
 * Checks every secret that the name can resolve to, since the user could remove their own, which takes
 * precedence.
 */
function mayMean(scope: Scope, spec: ServiceSpec, name: string): boolean {
  return nameCandidates(spec, name).every((candidate) => {
    const secret = scope.view.secrets().find((each) => each.spec?.name === candidate);
    if (secret) return scope.mayUse(secret.spec);
    return scope.stackOfName(candidate) === undefined || scope.ownsName(candidate);
  });
}

/** Refuses routes that a service of another stack claims. */
export function checkOwnsRoutes(scope: Scope, ids: string[]): void {
  for (const { spec } of scope.view.services())
    if (policyOf(spec).routes.some(({ id }) => ids.includes(id)))
      scope.checkOwns("change a route of the service", spec);
}

/** Whether the dashboard or another stack has a route, and therefore needs ports 80 and 443. */
export function hasRoutesOfOthers(scope: Scope): boolean {
  if (dashboardOf(scope.view)) return true;
  return scope.view.services().some(({ spec }) => policyOf(spec).routes.length > 0 && !scope.owns(spec));
}
