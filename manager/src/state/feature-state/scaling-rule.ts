// What the core knows of scaling rules: which one is in force, and what it means for the number of replicas in a new spec.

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
import { floorOf, goesOnText, policyOf, withinRule } from "@creel/shared/policy";

/** How many changes a service remembers. */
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
 * A spec from a file or from earlier, as the service gets it. If it has a rule, its own number counts only for a new service, or
 * if it is 0, which stops any service. One that was stopped starts, as it would without a rule.
 */
export function withKeptReplicas(spec: ServiceSpec, current: ServiceSpec | undefined): ServiceSpec {
  const rule = policyOf(spec).scaling;
  return rule && replicasIn(spec) > 0
    ? withReplicas(spec, withinRule(rule, replicasIn(current ?? spec)))
    : spec;
}

/** The spec of an update with the number that its rule allows. Refuses a number that was set against the rule. */
export function withRuledReplicas(
  spec: ServiceSpec,
  current: ServiceSpec,
  intent: UpdateService["replicas"],
): { spec: ServiceSpec; warnings: string[] } {
  const rule = policyOf(spec).scaling;
  if (!rule) return { spec, warnings: [] };
  if (intent === undefined) return { spec: withKeptReplicas(spec, current), warnings: [] };
  if (intent === "kept")
    return { spec: withKeptReplicas(withReplicas(spec, replicasIn(current)), current), warnings: [] };
  const [{ name }, asked] = [spec, replicasIn(spec)];
  const range = `between ${rule.min} and ${rule.max}`;
  if (asked === 0) {
    const text = `${name} is stopped, because it was scaled to 0: neither load nor a request starts it until you run creel service scale ${name}=${floorOf(rule)}`;
    return { spec, warnings: [text] };
  }
  if (intent === "declared") {
    const kept = withKeptReplicas(spec, current);
    // 1 is also what a client sends that has no number
    const isOverruled = ![1, rule.min, replicasIn(kept)].includes(asked);
    const text = `${name} has ${plural(replicasIn(kept), "replica")}, not ${asked}: its scaling rule decides, ${range}`;
    return { spec: kept, warnings: isOverruled ? [text] : [] };
  }
  if (asked !== withinRule(rule, asked))
    throw invalid(
      `${name} cannot have ${plural(asked, "replica")}, as its rule keeps it ${range}: change the rule with creel service scale ${name} ${asked > rule.max ? "--max" : "--min"} ${asked}, or remove it with --no-rule`,
    );
  return { spec, warnings: [goesOnText(name, asked, rule)] };
}

/** Why the number of replicas changes. */
export type ScaleReason = Pick<ScaleChange, "cause"> & Partial<Pick<ScaleChange, "loads">>;

/** What a service remembers after a change to `to` replicas. */
export function withChange(service: Service, to: number, reason: ScaleReason, now: Millis): Scaling {
  const [from, fromVersion] = [replicasIn(service.spec), service.meta?.version];
  const change = ScaleChange.fromPartial({ ...reason, at: now, from, to, fromVersion });
  return { ...service.scaling, changes: [...(service.scaling?.changes ?? []), change].slice(-KEPT_CHANGES) };
}

/** What a service remembers after an update to this spec. The problems of another rule are forgotten. */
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
