import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Scaling, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ScalingRule } from "@creel/shared/policy";
import { policyOf } from "@creel/shared/policy";
import { type ScaleReason, withChange } from "../../state/feature-state/scaling-rule.ts";
import type { StoreView } from "../../state/store/mod.ts";

/** A service with the rule that scales it, and the number of replicas that it is meant to have. */
export interface Scaled {
  service: Service;
  rule: ScalingRule;
  replicas: number;
}

/** Undefined if the service has no rule. */
export function scaledOf(service: Service | undefined): Scaled | undefined {
  const rule = service && policyOf(service.spec).scaling;
  const mode = service?.spec.mode;
  return service && rule && mode?.$case === "replicated"
    ? { service, rule, replicas: mode.value.replicas }
    : undefined;
}

/** The services with a rule. */
export function scaledServices(view: StoreView): Scaled[] {
  return view.services().flatMap((service) => scaledOf(service) ?? []);
}

/**
 * The one way in which a rule changes the number of replicas. It is no update: the previous spec and the state of an update stay.
 * It fails with `out_of_sequence` if the service has changed since it was read.
 */
export function setReplicas({ service }: Scaled, to: number, reason: ScaleReason, now: Millis): Action {
  // the service is no longer at its maximum, or only just
  return scaleService(service, to, { ...withChange(service, to, reason, now), shortage: undefined });
}

/** Changes what is noted about a service's scaling, and not its replicas. */
export function noteScaling({ service }: Scaled, notes: Partial<Scaling>): Action {
  return scaleService(service, undefined, Scaling.fromPartial({ ...service.scaling, ...notes }));
}

function scaleService({ id, meta }: Service, replicas: number | undefined, scaling: Scaling): Action {
  return {
    kind: {
      $case: "scaleService",
      value: { serviceId: id, ifVersion: meta?.version ?? 0, replicas, scaling },
    },
  };
}
