import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Scaling, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ScalingRule } from "@creel/shared/policy";
import { policyOf } from "@creel/shared/policy";
import { type ScaleReason, withChange } from "../../../state/feature-state/scaling-rule.ts";
import type { StoreView } from "../../../state/store/mod.ts";

/** An autoscaled service with its rule, desired replica count and scaling history (oldest first). */
export interface AutoscaledService {
  service: Service;
  rule: ScalingRule;
  replicas: number;
  changes: Scaling["changes"];
}

/** Undefined if the service has no rule. */
export function scaledOf(service: Service | undefined): AutoscaledService | undefined {
  const rule = service && policyOf(service.spec).scaling;
  const mode = service?.spec.mode;
  return service && rule && mode?.$case === "replicated"
    ? { service, rule, replicas: mode.value.replicas, changes: service.scaling?.changes ?? [] }
    : undefined;
}

export function scaledServices(view: StoreView): AutoscaledService[] {
  return view.services().flatMap((service) => scaledOf(service) ?? []);
}

/**
 * The only way in which autoscaling changes the replica count. It is not a service update: the previous spec and the update
 * status are preserved. Fails with `out_of_sequence` if the service has changed since it was read.
 */
export function setReplicas(
  { service }: AutoscaledService,
  to: number,
  reason: ScaleReason,
  now: Millis,
): Action {
  // Clear the shortage: the service has either left its maximum or only just reached it.
  return scaleService(service, to, { ...withChange(service, to, reason, now), shortage: undefined });
}

/** Updates a service's scaling status without changing its replicas. */
export function setScalingStatus({ service }: AutoscaledService, notes: Partial<Scaling>): Action {
  return scaleService(service, undefined, Scaling.fromPartial({ ...service.scaling, ...notes }));
}

function scaleService({ id, meta }: Service, replicas: number | undefined, scaling: Scaling): Action {
  const value = { serviceId: id, ifVersion: meta?.version ?? 0, replicas, scaling };
  return { kind: { $case: "scaleService", value } };
}
