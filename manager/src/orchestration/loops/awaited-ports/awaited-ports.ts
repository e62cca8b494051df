import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { findPortClash, type StoreView, withRequestedPorts } from "../../../state/store/mod.ts";
import { putService } from "../actions.ts";
import type { Loop } from "../loop.ts";

/** Publishes a service's deferred ports once the other services of its stack have released them. */
export const awaitedPorts: Loop = (view) => ({
  actions: view.services().flatMap((service) => publish(view, service) ?? []),
});

function publish(view: StoreView, service: Service): Action | undefined {
  if (!service.spec?.endpoint?.ports.some(({ awaitedPort }) => awaitedPort)) return undefined;
  const spec = withRequestedPorts(service.spec);
  if (findPortClash(view.services(), service.id, spec, { ingressOnly: false, view })) return undefined;
  return putService({ ...service, spec }, service.updateStatus);
}
