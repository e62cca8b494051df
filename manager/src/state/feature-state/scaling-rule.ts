// The core's part of autoscaling: how a scaling rule determines the replica count of a new spec, and the scaling history.

import { isDeepStrictEqual } from "node:util";
import { invalid, type Millis } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  ScaleChange,
  Scaling,
  type Service,
  type ServiceSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { clampToRule, manualScaleWarning, minAwakeReplicas, policyOf } from "@creel/shared/policy";

/** The length of a service's scaling history. */
const KEPT_CHANGES = 10;

/** The number of replicas in a spec; 0 if it has another mode. */
export function replicasIn({ mode }: ServiceSpec): number {
  return mode?.$case === "replicated" ? mode.value.replicas : 0;
}

/** The same spec with another number of replicas. */
export function withReplicas(spec: ServiceSpec, replicas: number): ServiceSpec {
  return replicas === replicasIn(spec)
    ? spec
    : { ...spec, mode: { $case: "replicated", value: { replicas } } };
}

/**
 * Preserves the autoscaled replica count when a spec is redeployed or rolled back. With a scaling rule, the spec's own count
 * applies only to a new service, or if it is 0, which stops the service. A stopped service starts again, as it would without a
 * rule.
 */
export function withKeptReplicas(spec: ServiceSpec, current: ServiceSpec | undefined): ServiceSpec {
  const rule = policyOf(spec).scaling;
  return rule && replicasIn(spec) > 0
    ? withReplicas(spec, clampToRule(rule, replicasIn(current ?? spec)))
    : spec;
}

/** Applies the scaling rule to an update's replica count. Rejects an explicitly set count outside the rule's range. */
export function applyScalingRule(
  spec: ServiceSpec,
  current: ServiceSpec,
  intent: UpdateService["replicas"],
): { spec: ServiceSpec; warnings: string[] } {
  const rule = policyOf(spec).scaling;
  if (!rule) return { spec, warnings: [] };
  if (intent === undefined) return { spec: withKeptReplicas(spec, current), warnings: [] };
  if (intent === "kept")
    return { spec: withKeptReplicas(withReplicas(spec, replicasIn(current)), current), warnings: [] };
  const [{ name }, requested] = [spec, replicasIn(spec)];
  const range = `between ${rule.min} and ${rule.max}`;
  if (requested === 0) {
    const text = `${name} is stopped, because it was scaled to 0: neither load nor a request starts it until you run creel service scale ${name}=${minAwakeReplicas(rule)}`;
    return { spec, warnings: [text] };
  }
  if (intent === "declared") {
    const kept = withKeptReplicas(spec, current);
    // clients send 1 when no count was specified
    const isOverruled = ![1, rule.min, replicasIn(kept)].includes(requested);
    const text = `${name} has ${plural(replicasIn(kept), "replica")}, not ${requested}: its scaling rule decides, ${range}`;
    return { spec: kept, warnings: isOverruled ? [text] : [] };
  }
  if (requested !== clampToRule(rule, requested))
    throw invalid(
      `${name} cannot have ${plural(requested, "replica")}, as its rule keeps it ${range}: change the rule with creel service scale ${name} ${requested > rule.max ? "--max" : "--min"} ${requested}, or remove it with --no-rule`,
    );
  return { spec, warnings: [manualScaleWarning(name, requested, rule)] };
}

/** Why the number of replicas changes. */
export type ScaleReason = Pick<ScaleChange, "cause"> & Partial<Pick<ScaleChange, "loads">>;

/** The service's scaling state with a change to `to` replicas appended to its history. */
export function withChange(service: Service, to: number, reason: ScaleReason, now: Millis): Scaling {
  const [from, fromVersion] = [replicasIn(service.spec), service.meta?.version];
  const change = ScaleChange.fromPartial({ ...reason, at: now, from, to, fromVersion });
  return { ...service.scaling, changes: [...(service.scaling?.changes ?? []), change].slice(-KEPT_CHANGES) };
}

/** The service's scaling state after an update to `spec`. If the rule changes, its recorded problems are cleared. */
export function scalingAfter(
  service: Service,
  spec: ServiceSpec,
  isSet: boolean,
  now: Millis,
): Scaling | undefined {
  const rule = policyOf(spec).scaling;
  if (!rule) return undefined;
  const to = replicasIn(spec);
  const scaling =
    to === replicasIn(service.spec)
      ? service.scaling
      : withChange(service, to, { cause: isSet ? "user" : "range" }, now);
  const isSameRule = isDeepStrictEqual(rule, policyOf(service.spec).scaling);
  return isSameRule ? scaling : scaling && Scaling.fromPartial({ changes: scaling.changes });
}
