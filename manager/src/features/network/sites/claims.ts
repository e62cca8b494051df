// Determines which service owns each host and path. If several claim the same route, the oldest service wins. The dashboard
// owns its whole host.

import { isDeepStrictEqual } from "node:util";
import type { Plan } from "@creel/shared";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Maintenance } from "@creel/shared/gen/cluster/v1/routes.ts";
import { DASHBOARDS, dashboardOf } from "@creel/shared/kinds/dashboard";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { MAINTENANCES } from "@creel/shared/kinds/routes";
import { type LabelledRoute, policyOf } from "@creel/shared/policy";
import { hasTwoVersions } from "../../../state/feature-state/mod.ts";
import {
  type ChangeSet,
  changesOf,
  hasChangesOf,
  perView,
  type StoreView,
} from "../../../state/store/mod.ts";
import { dashboardService, isDashboard } from "./dashboard-route.ts";

export const HTTP_PORT = 80;
export const HTTPS_PORT = 443;

/** A route with its service. */
export interface Claim {
  route: LabelledRoute;
  service: Service;
  /** Set if the route is that of the old version beside a canary: that version's spec. */
  oldSpec?: ServiceSpec;
}

/** The routes of a cluster. */
export interface Claims {
  /** The winning claims, by route id. */
  served: ReadonlyMap<string, Claim>;
  /** Claims that lost to an older service. The API rejects such conflicts, but an automatic rollback can reintroduce one. */
  shadowed: Claim[];
  /** The served claims, by host. */
  byHost: ReadonlyMap<string, Claim[]>;
}

export const claimsOf = perView((view): Claims => {
  const served = new Map<string, Claim>();
  const shadowed: Claim[] = [];
  const services = view.services().filter((service) => policyOf(service.spec).routes.length > 0);
  const age = ({ meta }: Service) => meta?.createdAt ?? 0;
  services.sort((a, b) => age(a) - age(b) || (a.id < b.id ? -1 : 1));
  const dashboard = dashboardOf(view);
  if (dashboard) services.unshift(dashboardService(dashboard));
  for (const service of services) {
    for (const claim of claimsBy(view, service)) {
      const isReserved = claim.route.host === dashboard?.host && !isDashboard(service);
      if (isReserved || served.has(claim.route.id)) shadowed.push(claim);
      else served.set(claim.route.id, claim);
    }
  }
  return { served, shadowed, byHost: Map.groupBy(served.values(), ({ route }) => route.host) };
});

/**
 * Until a canary is promoted, both versions have the old one's routes, to which the deployment has added its protections. Only the
 * port is the new version's: the proxies get the old one with each old task.
 */
function claimsBy(view: StoreView, service: Service): Claim[] {
  const { routes } = policyOf(service.spec);
  const oldSpec = hasTwoVersions(view, service) ? service.previousSpec : undefined;
  if (!oldSpec) return routes.map((route) => ({ route, service }));
  return policyOf(oldSpec).routes.map((route) => {
    const { port } = routes.find(({ id }) => id === route.id) ?? route;
    return { route: port === route.port ? route : { ...route, port }, service, oldSpec };
  });
}

/** The routes that get requests. */
export const servedClaims = (view: StoreView): Claim[] => [...claimsOf(view).served.values()];

/** Undefined unless the route is in maintenance. */
export function maintenanceOf(view: StoreView, { route, service }: Claim): Maintenance | undefined {
  const record = view.of(MAINTENANCES).get(route.id);
  return record?.serviceId === service.id ? record : undefined;
}

/** Whether a canary has begun or ended, or has another share. */
export function canariesChanged(changes: ChangeSet): boolean {
  return [...changesOf(ROLLOUTS, changes)].some(
    ({ before, after }) => !isDeepStrictEqual(before?.plan.canary, after?.plan.canary),
  );
}

/** Whether the dashboard's address has changed, or a canary, or the spec of a service that has or had routes. */
export function routesChanged(changes: ChangeSet): boolean {
  if (hasChangesOf(changes, DASHBOARDS) || canariesChanged(changes)) return true;
  for (const { before, after } of changes.services.values()) {
    const hasRoutes = policyOf(before?.spec).routes.length + policyOf(after?.spec).routes.length > 0;
    if (hasRoutes && before?.spec !== after?.spec) return true;
  }
  return false;
}

/** The service that publishes this TCP port on any node. The proxies do not bind such a port. */
export function publisherOf(view: StoreView, port: number): Service | undefined {
  return view.services().find(({ spec }) => publishes(spec, port));
}

export function publishes(spec: ServiceSpec | undefined, port: number): boolean {
  const ports = spec?.endpoint?.ports ?? [];
  return ports.some((each) => each.protocol === "tcp" && (each.awaitedPort || each.publishedPort) === port);
}

/** The routes that differ between two states. */
export function routeChanges(before: StoreView, after: StoreView): Plan["routes"] {
  const [old, now] = [claimsOf(before).served, claimsOf(after).served];
  return [...new Set([...old.keys(), ...now.keys()])].sort().flatMap((id) => {
    const [was, is] = [old.get(id), now.get(id)];
    if (was?.service.id === is?.service.id && isDeepStrictEqual(was?.route, is?.route)) return [];
    const change = !was ? "create" : is ? "update" : "remove";
    return [{ id, change, serviceName: (is ?? was)!.service.spec.name }];
  });
}
