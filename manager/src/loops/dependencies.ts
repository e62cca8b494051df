// Which services a service needs at run time, as far as its configuration says.

import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { deployedServices } from "@creel/shared/kinds/deployment";
import { areRelated, contextIn, policyOf } from "@creel/shared/policy";
import { type StoreView, stackOf } from "../store/mod.ts";

/** The related services that it needs, directly or through others. */
export function requiredServices(view: StoreView, service: Service): Service[] {
  const found = new Map([[service.id, service]]);
  for (const each of found.values())
    for (const other of directlyRequired(view, each)) found.set(other.id, other);
  return [...found.values()].filter((other) => other.id !== service.id && areRelated(service, other));
}

function directlyRequired(view: StoreView, service: Service): Service[] {
  return policyOf(service.spec, contextIn(deployedServices(view, stackOf(service)), service.spec.name))
    .dependencies()
    .flatMap((each) => view.serviceByName(each.service) ?? [])
    .filter((other) => areRelated(service, other));
}
