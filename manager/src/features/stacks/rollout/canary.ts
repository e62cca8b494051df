// Turns a canary's share into replicas and into the plan for the proxies.
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CanaryPlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { replicasForShare } from "@creel/shared/kinds/canary";
import { stuckText } from "../../../diagnostics/causes/verdict.ts";
import { replicasIn, withReplicas } from "../../../state/feature-state/scaling-rule.ts";
import type { Round } from "../round.ts";
import type { Observation } from "./observation.ts";

/** The release's spec as it is applied until the promotion: a lower number of replicas would shrink the old version too. */
export function untilPromotion({ canary }: Deployment, spec: ServiceSpec): ServiceSpec {
  const kept = canary?.services.find(({ name }) => name === spec.name)?.keptReplicas;
  return kept && canary?.promotedAt === 0 ? withReplicas(spec, kept) : spec;
}

const wantedReplicas = ({ round, service }: Observation): number =>
  replicasForShare(round.deployment.canary?.percent ?? 0, replicasIn(service.spec));

/** After the promotion, the visitors stay divided for as long as the others `keepOldVersion`, so that nobody is moved back. */
export function canaryPlan(
  observed: Observation,
  plan: CanaryPlan,
  keepOldVersion: boolean,
): CanaryPlan | undefined {
  if (!observed.isCanary) return keepOldVersion ? { ...plan, replicas: undefined } : undefined;
  return {
    ...plan,
    percent: observed.round.deployment.canary?.servedPercent,
    replicas: wantedReplicas(observed),
  };
}

/** Gives all services the wanted share at once, when they have the replicas for it, and records their figures. */
export function followShare(
  { deployment: { canary }, now }: Round,
  all: ReadonlyMap<string, Observation>,
): void {
  if (!canary || canary.promotedAt > 0) return;
  let isReady = true;
  for (const service of canary.services) {
    const observed = all.get(service.name);
    isReady &&= observed?.phase === "canary" && hasReplicas(observed);
    if (!observed) continue;
    service.replicas = wantedReplicas(observed);
    if (observed.rollout?.figures) service.figures = observed.rollout.figures;
  }
  if (!isReady && canary.percent >= (canary.servedPercent ?? 0)) return;
  canary.servedPercent = canary.percent;
  canary.since ||= now;
}

const hasReplicas = (observed: Observation): boolean =>
  new Set(observed.ready.fresh.map(({ slot }) => slot)).size >= wantedReplicas(observed);

export function canaryNote({ round, verdict }: Observation): string {
  const percent = round.deployment.canary?.servedPercent;
  const share = percent !== undefined && `the new version gets ${percent}% of the visitors`;
  return [share, stuckText(verdict)].filter(Boolean).join("; ");
}
