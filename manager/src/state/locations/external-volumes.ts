import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { expandedUsesOf } from "@creel/shared/owners";
import { type StoreView, stackOf } from "../store/mod.ts";

/** Whether the service's files leave it to the user to create the volume. */
export function isExternal(view: StoreView, name: string, service: Service): boolean {
  const record = view.of(STACK_RECORDS).get(stackOf(service) ?? "");
  if (!record?.externalVolumes.includes(name)) return false;
  // a rollback does not change the record
  return !expandedUsesOf(view, service.spec).some((use) => use.name === name && use.declared);
}
