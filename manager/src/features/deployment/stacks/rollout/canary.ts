// Turns a canary's share into replicas and into the plan for the proxies, and watches those replicas.
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CanaryPlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { replicasForShare } from "@creel/shared/kinds/canary";
import { contentOf } from "@creel/shared/kinds/deployment";
import { slotFailure } from "../../../../diagnostics/causes/replicas.ts";
import { stuckText } from "../../../../diagnostics/causes/verdict.ts";
import { exitedOnItsOwn, hasExitedForGood } from "../../../../orchestration/loops/restart-policy.ts";
import { replicasIn, withReplicas } from "../../../../state/feature-state/scaling-rule.ts";
import {
  hasFailed,
  isReplicated,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
import type { Round } from "../round.ts";
import { isRecovering } from "../unrelated-failures.ts";
import type { Conditions } from "./machine.ts";
import type { Observation } from "./observation.ts";

/** The release's spec as it is applied until the promotion: a lower number of replicas would shrink the old version too. */
export function untilPromotion({ canary }: Deployment, spec: ServiceSpec): ServiceSpec {
  const kept = canary?.services.find(({ name }) => name === spec.name)?.keptReplicas;
  return kept && canary?.promotedAt === 0 ? withReplicas(spec, kept) : spec;
}

/** The spec that a service had when the canary began; undefined unless its update waits, or has waited, for the promotion. */
export function specBeforeWaiting(
  view: StoreView,
  { canary, before }: Deployment,
  name: string,
): ServiceSpec | undefined {
  if (!before || !canary?.waiting.some((each) => each.name === name)) return undefined;
  return contentOf(view, before).services.find(({ spec }) => spec.name === name)?.spec;
}

/** A service that has waited for the promotion keeps its present number of replicas, unless the release changes that number. */
export function withScalingSinceCanary(
  view: StoreView,
  deployment: Deployment,
  spec: ServiceSpec,
): ServiceSpec {
  const before = specBeforeWaiting(view, deployment, spec.name);
  const current = before && replicasIn(before) === replicasIn(spec) && view.serviceByName(spec.name);
  return current && spec.mode?.$case === "replicated" && isReplicated(current)
    ? withReplicas(spec, replicasIn(current.spec))
    : spec;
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

/**
 * Gives all services the wanted share at once, when they have the replicas for it, and records their figures. A share whose replicas
 * cannot start is given up: its waiting tasks would take the room of an old task that restarts.
 */
export function followShare(
  { deployment: { canary }, now }: Round,
  all: ReadonlyMap<string, Observation & { conditions: Conditions }>,
): void {
  if (!canary || canary.promotedAt > 0) return;
  for (const [name, observed] of all) {
    const served = canary.servedPercent ?? 0;
    if (observed.phase !== "canary" || canary.percent <= served || hasReplicas(observed)) continue;
    const { wait, stuck, timedOut } = observed.conditions;
    const cause = (wait ? undefined : stuck) ?? timedOut;
    if (!cause) continue;
    canary.shareError = `the canary cannot get ${canary.percent}% of the visitors, and keeps ${served}%: service ${name} ${cause.text}`;
    canary.percent = served;
  }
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

/**
 * A crash that shows that the canary cannot stay up: its slot is in a crash loop, or is not restarted. A crash loop is no evidence
 * just after a node's outage, or if the old version has crashed too since the previous crash.
 */
export function lastingCanaryCrash({ round, service, verdict }: Observation): TaskRecord | undefined {
  const { view, deployment, now } = round;
  const isLooping = (slot: TaskRecord[]): boolean => {
    const task = slot.findLast(isWanted);
    return task !== undefined && slotFailure(service, slot, task, now) !== undefined;
  };
  const slots = [...Map.groupBy(verdict.progress.tasks, ({ slot }) => slot).values()];
  const ended = slots.find((slot) => hasExitedForGood(service, slot, now));
  if (ended) return ended.at(-1);
  const looping = slots.find(isLooping);
  if (!looping || isRecovering(view, deployment, now)) return undefined;
  const crashes = looping.filter(exitedOnItsOwn);
  const since = (crashes.at(-2) ?? crashes.at(-1))?.updatedAt ?? now;
  const isShared = view
    .recordsOfService(service.id)
    .some((task) => task.specVersion !== service.specVersion && hasFailed(task) && task.updatedAt >= since);
  return isShared ? undefined : crashes.at(-1);
}

export function canaryNote({ round, verdict }: Observation): string {
  const percent = round.deployment.canary?.servedPercent;
  const share = percent !== undefined && `the new version gets ${percent}% of the visitors`;
  return [share, stuckText(verdict)].filter(Boolean).join("; ");
}
