// Stable host names for stateful replicas. Servers such as RabbitMQ and MongoDB store their host name, and need it to find
// their data.

import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service, Task, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { HOST_NAMES, keptHostname } from "@creel/shared/kinds/host-names";
import { hostnameSource } from "@creel/shared/policy";
import { hasChangesOf, isLive, occupiesNode, type StoreView } from "../../../state/store/mod.ts";
import { affectedServices } from "../changed-services.ts";
import type { Loop } from "../loop.ts";
import { slotsOf } from "../slots.ts";
import { lastRuns } from "./containers.ts";
import { identityOf } from "./policy.ts";

/** The host name of a container whose spec has none. */
export const defaultHostname = (containerId: string): string => containerId.slice(0, 12);

/** The task's spec with its stable host name. Adding the name to the stored spec would restart the service. */
export function specWithHostname(
  view: StoreView,
  { serviceId, slot, nodeId, spec }: Pick<Task, "serviceId" | "slot" | "nodeId" | "spec">,
): TaskSpec {
  const service = view.service(serviceId);
  const record = service && view.of(HOST_NAMES).get(service.spec.name);
  if (!record || hostnameSource(spec) || !identityOf(view, service).hostname.isKept) return spec;
  const hostname = keptHostname(record, slot || nodeId);
  return { ...spec, container: { ...spec.container, hostname } };
}

/**
 * Records the replicas' current host names when a service first needs stable ones. Like backups, these names outlive the
 * service.
 */
export const hostNames: Loop = (view, changed) => {
  const records = view.of(HOST_NAMES);
  const added = affectedServices(view, changed, hasChangesOf(changed, DEPLOYMENTS))
    .filter((service) => !records.get(service.spec.name) && identityOf(view, service).hostname.isKept)
    .flatMap((service) => firstRecord(view, service) ?? []);
  const removed = (changed.full || changed.services.size > 0 ? records.list() : [])
    .filter(({ id, inherited }) => !view.serviceByName(id) && Object.keys(inherited).length === 0)
    .map(({ id, meta }) => HOST_NAMES.remove(id, meta.version));
  return { actions: [...added, ...removed].map((each) => write([each])) };
};

/** Undefined while a replica may still get another name, from a container that is being created. */
function firstRecord(view: StoreView, service: Service): ObjectWrite | undefined {
  const inherited: Record<string, string> = {};
  for (const [replica, tasks] of slotsOf(view, service)) {
    const current = tasks.findLast((task) => isLive(task) && occupiesNode(task)) ?? lastRuns(tasks).at(-1);
    if (!current || hostnameSource(current.spec)) continue;
    if (current.containerId === "") return undefined;
    inherited[replica] = defaultHostname(current.containerId);
  }
  return HOST_NAMES.put({ id: service.spec.name, meta: undefined, inherited });
}
