// Converts a route to the format that the proxies receive.

import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ProxyCall,
  type ProxyRoute,
  ProxyRules,
  type ProxyUser,
} from "@creel/shared/gen/cluster/v1/routes.ts";
import type { ServiceUrl } from "@creel/shared/route-rules";
import type { StoreView } from "../../../state/store/mod.ts";
import { calleeOf } from "./callees.ts";
import { type Claim, maintenanceOf } from "./claims.ts";
import { dashboardRules, isDashboard } from "./dashboard-route.ts";
import { hostMaintenancesOf } from "./maintenance.ts";

/** No client has this address. */
const NOBODY = ["255.255.255.255/32"];

/** Undefined for a route that only forwards requests. */
export function rulesOf(view: StoreView, claim: Claim): ProxyRules | undefined {
  const { route, service, oldSpec } = claim;
  if (isDashboard(service)) return dashboardRules(view, route.allow);
  const maintenance = maintenanceOf(view, claim);
  const hostMaintenances = hostMaintenancesOf(view, claim);
  if (!route.rules && !maintenance && Object.keys(hostMaintenances).length === 0) return undefined;
  return ProxyRules.fromPartial({
    ...route.rules,
    forwardAuth: callOf(view, oldSpec ?? service.spec, route.rules?.forwardAuth),
    errorPage: callOf(view, oldSpec ?? service.spec, route.rules?.errorPage),
    allow: route.allow,
    maintenance: maintenance && { allow: maintenance.allow },
    hostMaintenances,
  });
}

function callOf(view: StoreView, caller: ServiceSpec, url: ServiceUrl | undefined): ProxyCall | undefined {
  if (!url) return undefined;
  const { state, name } = calleeOf(view, caller, url);
  const serviceId = (state === "found" && view.serviceByName(name)?.id) || "";
  const host = url.port === 0 ? url.service : `${url.service}:${url.port}`;
  return { serviceId, host, port: url.port, tls: url.tls, path: url.path };
}

/**
 * Forward authentication fails closed: the top-level `allow` denies everyone, and the real list is in `rules`. A proxy
 * that ignores `rules` therefore admits nobody.
 */
export function routeOf(
  { route, service }: Claim,
  users: ProxyUser[],
  rules: ProxyRules | undefined,
): ProxyRoute {
  const { id: _, certificate: __, basicAuth, rate, ...options } = route;
  return {
    ...options,
    serviceId: service.id,
    basicAuth: basicAuth !== "",
    users,
    allow: rules?.forwardAuth ? NOBODY : route.allow,
    rateRequests: rate?.requests ?? 0,
    rateSeconds: rate?.seconds ?? 0,
    rules,
  };
}
