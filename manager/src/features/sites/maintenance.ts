// The maintenance of routes, and of single hosts of a wildcard. It is no part of services, so that it outlasts deployments and rollbacks.
import { CreelError, invalid } from "@creel/shared";
import type { Maintenance, SetMaintenance } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { MAINTENANCES } from "@creel/shared/kinds/routes";
import type { Proposal, RequestContext } from "../../control/proposal.ts";
import type { StoreView } from "../../state/store/mod.ts";
import { type Claim, claimsOf } from "./claims.ts";
import { checkSubnets } from "./writes.ts";

const MAX_HOSTS_OF_ROUTE = 100;

/** Begins or ends the maintenance of routes. */
export function setMaintenance(
  { routes, on, allow, host }: SetMaintenance,
  { view }: RequestContext,
): Proposal {
  checkSubnets(allow);
  const { served } = claimsOf(view);
  const writes = routes.map((routeId) => {
    const claim = served.get(routeId);
    if (!claim) throw new CreelError("no_such_route", { host: routeId, more: "" });
    const record = { id: routeId, meta: undefined, serviceId: claim.service.id, allow };
    if (host === undefined || host === claim.route.host)
      return on ? MAINTENANCES.put(record) : MAINTENANCES.remove(routeId);
    const id = `${host} ${routeId}`;
    if (!on) return MAINTENANCES.remove(id);
    if (Object.keys(hostMaintenancesOf(view, claim)).filter((it) => it !== host).length >= MAX_HOSTS_OF_ROUTE)
      throw invalid(`at most ${MAX_HOSTS_OF_ROUTE} hosts of the route ${routeId} can be in maintenance`);
    return MAINTENANCES.put({ ...record, id, host, routeId });
  });
  const obsolete = view
    .of(MAINTENANCES)
    .list()
    .filter(({ serviceId }) => !view.service(serviceId));
  // these come first, as one of them may be written anew
  const removals = obsolete.map(({ id }) => MAINTENANCES.remove(id));
  return { actions: [write(removals), write(writes)], id: "", warnings: [] };
}

/** The hosts of a wildcard's route that are in maintenance by themselves. */
export function hostMaintenancesOf(view: StoreView, { route, service }: Claim): Record<string, Maintenance> {
  if (!route.host.startsWith("*")) return {};
  const records = view
    .of(MAINTENANCES)
    .list()
    .filter(({ routeId, serviceId }) => routeId === route.id && serviceId === service.id);
  return Object.fromEntries(records.map((record) => [record.host, record]));
}
