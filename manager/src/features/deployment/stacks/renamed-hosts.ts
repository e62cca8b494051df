// A task's hostname is tied to its service's name. A renamed service keeps its data, but not the hostname that the data may
// contain.

import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { HOST_NAMES, keptHostname } from "@creel/shared/kinds/host-names";
import { sharedData } from "@creel/shared/mount-kinds";
import { hostnameSource } from "@creel/shared/policy";
import { identityOf } from "../../../orchestration/loops/identity/policy.ts";
import { slotsOf } from "../../../orchestration/loops/slots.ts";
import { isJob, type StoreView } from "../../../state/store/mod.ts";

/** Warns of the new services among `specs` that take over the data of a `removed` one under another host name. */
export function renamedHostWarnings(view: StoreView, removed: Service, specs: ServiceSpec[]): string[] {
  const record = view.of(HOST_NAMES).get(removed.spec.name);
  if (!record || !identityOf(view, removed).hostname.isKept) return [];
  const replicas = [...slotsOf(view, removed).keys()];
  const name = keptHostname(record, replicas[0] ?? 1);
  const advice = replicas.length > 1 ? "keep the service's name" : `set hostname: ${name}`;
  return specs
    .filter((spec) => !view.serviceByName(spec.name) && !isJob({ spec }) && !hostnameSource(spec.task))
    .filter(({ task }) => sharedData(task.container.mounts, removed.spec.task.container.mounts).length > 0)
    .map(
      (spec) =>
        `service ${spec.name} takes over the data of ${removed.spec.name} under a different host name: if it finds its data by that name, as RabbitMQ and MongoDB replica sets do, ${advice}`,
    );
}
