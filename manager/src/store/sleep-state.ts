import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import type { StoreView } from "./view.ts";

/** Whether the service is to have no tasks until it is woken. Its spec keeps its number of replicas. */
export function isAsleep(view: StoreView, { id }: Pick<Service, "id">): boolean {
  const phase = view.of(SLEEPS).get(id)?.phase;
  return phase === "asleep" || phase === "due" || phase === "failed";
}

/** How many replicas the service is to have at present; 0 unless it is replicated. */
export function wantedReplicas(view: StoreView, service: Service): number {
  const { mode } = service.spec;
  return mode?.$case === "replicated" && !isAsleep(view, service) ? mode.value.replicas : 0;
}
