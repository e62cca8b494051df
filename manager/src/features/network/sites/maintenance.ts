// Maintenance mode for routes and for single hosts of a wildcard. It is stored apart from the service, so that it survives
// deployments and rollbacks.

import { CreelError, invalid } from "@creel/shared";
import type { Maintenance, SetMaintenance } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { MAINTENANCES } from "@creel/shared/kinds/routes";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { type Claim, claimsOf } from "./claims.ts";
import { isDashboard } from "./dashboard-route.ts";
import { checkSubnets } from "./writes.ts";

const MAX_HOSTS_OF_ROUTE = 100;

/** Turns maintenance mode on or off, and cleans up the records of removed services. */
export function setMaintenance(
  { routes, on, allow, host }: SetMaintenance,
  { view }: RequestContext,
): Proposal {
  checkSubnets(allow);
  const { served } = claimsOf(view);
  const writes = routes.map((routeId) => {
    const claim = served.get(routeId);
    if (!claim) throw new CreelError("no_such_route", { host: routeId, more: "" });
    if (isDashboard(claim.service))
      throw invalid("the dashboard has no maintenance mode: see creel dashboard unpublish");
    const record = { id: routeId, meta: undefined, serviceId: claim.service.id, allow };
    if (host === undefined || host === claim.route.host)
      return on ? MAINTENANCES.put(record) : MAINTENANCES.remove(routeId);
    const id = `${host} ${routeId}`;
    if (!on) return MAINTENANCES.remove(id);
    if (Object.keys(hostMaintenancesOf(view, claim)).filter((it) => it !== host).length >= MAX_HOSTS_OF_ROUTE)
      throw invalid(`at most ${MAX_HOSTS_OF_ROUTE} hosts of the route ${routeId} can be in maintenance`);
    return MAINTENANCES.put({ ...record, id, host, routeId });
  });
  const obsolete = view.list(MAINTENANCES).filter(({ serviceId }) => !view.service(serviceId));
  // removals come first, because a write may reuse one of their ids
  const removals = obsolete.map(({ id }) => MAINTENANCES.remove(id));
  return { actions: [write(removals), write(writes)], id: "", warnings: [] };
}

/** The hosts of a wildcard route that are individually in maintenance. */
export function hostMaintenancesOf(view: StoreView, { route, service }: Claim): Record<string, Maintenance> {
  if (!route.host.startsWith("*")) return {};
  const records = view
    .list(MAINTENANCES)
    .filter(({ routeId, serviceId }) => routeId === route.id && serviceId === service.id);
  return Object.fromEntries(records.map((record) => [record.host, record]));
}
