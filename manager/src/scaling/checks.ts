import { isDeepStrictEqual } from "node:util";
import { invalid, isCreelError, messageOf } from "@creel/shared";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { validRoutesOf } from "@creel/shared/route-labels";
import { ruleOf, type ScalingRule, scaleLabels } from "@creel/shared/scale-labels";
import { dataMounts } from "../locations/mod.ts";

/** Throws if the labels are wrong, or if their rule does not suit the service. */
export function suitableRuleOf(spec: ServiceSpec): ScalingRule | undefined {
  const rule = ruleOf(spec);
  if (!rule) return undefined;
  const refusal = (why: string) => invalid(`service ${spec.name} ${why}`);
  if (spec.mode?.$case !== "replicated")
    throw refusal(
      "cannot have a scaling rule: only a service with the mode replicated has replicas to scale",
    );
  const isRouted = validRoutesOf(spec).length > 0;
  if (rule.min === 0 && !isRouted)
    throw refusal("has no route, so no request could wake it: give it a route, or a minimum of 1");
  if (rule.requests !== undefined && !isRouted)
    throw refusal(
      "has no route, so its requests cannot be counted: give it a route, or scale it by --cpu or --metric (the labels creel.scale.cpu and creel.scale.metric)",
    );
  if (rule.cpu !== undefined && rule.cpu >= 1 && spec.task?.limits?.nanoCpus)
    throw refusal("cannot use more than its limit of processor time: give creel.scale.cpu less than 100%");
  const volume = dataMounts(spec).find(({ readOnly }) => !readOnly);
  if (volume && rule.max > 1)
    throw refusal(
      `keeps data in volume ${volume.source}, so it scales between 0 and 1 at most, not up to ${rule.max}. If the volume is only a cache, give the service the label creel.volumes=anywhere`,
    );
  return rule;
}

const known = new WeakMap<ServiceSpec, ScalingRule | undefined>();

/** The rule by which a stored spec is scaled. None if a release without scaling has accepted labels that are no such rule. */
export function ruleInForce(spec: ServiceSpec): ScalingRule | undefined {
  if (!known.has(spec)) {
    try {
      known.set(spec, suitableRuleOf(spec));
    } catch {
      // `checkRule` tells the user
      known.set(spec, undefined);
    }
  }
  return known.get(spec);
}

/** Refuses a wrong rule. A service keeps labels that an earlier release has accepted, with a warning. */
export function checkRule(spec: ServiceSpec, existing: Service | undefined): string[] {
  try {
    suitableRuleOf(spec);
    return [];
  } catch (error) {
    const wasAccepted = [existing?.spec, existing?.previousSpec].some(
      (old) => old && !ruleInForce(old) && isDeepStrictEqual(scaleLabels(old), scaleLabels(spec)),
    );
    if (!wasAccepted || !isCreelError(error, "invalid_parameter")) throw error;
    return [`service ${spec.name} is not scaled by its labels: ${messageOf(error)}`];
  }
}
