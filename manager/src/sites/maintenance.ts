import { CreelError } from "@creel/shared";
import type { SetMaintenance } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { MAINTENANCES } from "@creel/shared/kinds/routes";
import type { Proposal, RequestContext } from "../control/proposal.ts";
import { claimsOf } from "./claims.ts";

/** Begins or ends the maintenance of routes. It is no part of their services, so that it outlasts deployments and rollbacks. */
export function setMaintenance({ routes, on, allow }: SetMaintenance, { view }: RequestContext): Proposal {
  const { served } = claimsOf(view);
  const writes = routes.map((id) => {
    const serviceId = served.get(id)?.service.id;
    if (serviceId === undefined) throw new CreelError("no_such_route", { host: id, more: "" });
    return on ? MAINTENANCES.put({ id, meta: undefined, serviceId, allow }) : MAINTENANCES.remove(id);
  });
  const obsolete = view
    .of(MAINTENANCES)
    .list()
    .filter(({ id, serviceId }) => !routes.includes(id) && !view.service(serviceId));
  return {
    actions: [write([...writes, ...obsolete.map(({ id }) => MAINTENANCES.remove(id))])],
    id: "",
    warnings: [],
  };
}
