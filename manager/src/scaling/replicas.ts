import type { Millis } from "@creel/shared";
import { nodesWithout, SCALING } from "@creel/shared/features";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { ScaleChange, Scaling, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ScalingRule } from "@creel/shared/scale-labels";
import type { StoreView } from "../store/mod.ts";
import { ruleInForce } from "./checks.ts";

/** How many changes a service remembers. */
const KEPT_CHANGES = 10;

/** A service with the rule that scales it, and the number of replicas that it is meant to have. */
export interface Scaled {
  service: Service;
  rule: ScalingRule;
  replicas: number;
}

/** Undefined if the service has no rule. */
export function scaledOf(service: Service | undefined): Scaled | undefined {
  const rule = service && ruleInForce(service.spec);
  const mode = service?.spec.mode;
  return service && rule && mode?.$case === "replicated"
    ? { service, rule, replicas: mode.value.replicas }
    : undefined;
}

/** The services with a rule. None while a node is of a release without scaling. */
export function scaledServices(view: StoreView): Scaled[] {
  const all = view.services().flatMap((service) => scaledOf(service) ?? []);
  return all.length > 0 && nodesWithout(SCALING, view.nodes()).length > 0 ? [] : all;
}

/**
 * The one way in which a rule changes the number of replicas. It is no update: the previous spec and the state of an update stay.
 * It fails with `out_of_sequence` if the service has changed since it was read.
 */
export function setReplicas(
  { service, replicas: from }: Scaled,
  to: number,
  why: Pick<ScaleChange, "cause"> & Partial<Pick<ScaleChange, "loads" | "serviceName">>,
  now: Millis,
): Action {
  const change = ScaleChange.fromPartial({ ...why, at: now, from, to });
  const changes = [...(service.scaling?.changes ?? []), change].slice(-KEPT_CHANGES);
  return scaleService(service, to, Scaling.fromPartial({ changes }));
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
