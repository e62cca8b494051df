// One service from reading to reading: what is remembered, and what is written to the store. Pure.
import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { MissingLoad, Shortage } from "@creel/shared/gen/cluster/v1/objects.ts";
import { floorOf, type ScalingRule } from "@creel/shared/policy";
import type { StoreView } from "../../../state/store/mod.ts";
import { hasFailedSpec, isChanging, unplacedReplicas } from "../give-way.ts";
import { noteScaling, type Scaled, setReplicas } from "../replicas.ts";
import { decide, NOTHING_SEEN, type Seen, type Standing, see, usualNeed } from "./decide.ts";
import type { Outcome } from "./readings.ts";

/** What has lasted so long is a problem; sooner if the rule scales down sooner. */
const PROBLEM_MS = 60_000;
/** A shortage ends when the load is this share of what begins one. */
const RELIEF = 0.9;

/** What the leader remembers of a service. */
export interface Course {
  seen: Seen;
  /** Since when the load keeps the service at its maximum. */
  shortSince?: Millis | undefined;
  /** Since when a load cannot be measured. */
  blindSince?: Millis | undefined;
}

/** Of a service that this leader has not measured yet. */
export const NEW_COURSE: Course = { seen: NOTHING_SEEN };

/** The service as {@link decide} needs it. */
export function standingOf({ service, rule, replicas }: Scaled): Standing {
  return { rule, replicas, changes: service.scaling?.changes ?? [] };
}

/** Takes in one more reading. */
export function advance(
  view: StoreView,
  scaled: Scaled,
  before: Course,
  { reading, obstacle }: Outcome,
  now: Millis,
): { course: Course; action: Action | undefined } {
  const { service, rule, replicas } = scaled;
  const seen = reading.loads.length > 0 ? see(before.seen, reading, rule) : before.seen;
  const { shortage: wasShort, missingLoad: wasBlind } = service.scaling ?? {};
  const usual = usualNeed(seen);
  const isAtMax = replicas === rule.max;
  const isShort = isAtMax && usual && usual.replicas > shortFrom(rule) * (wasShort ? RELIEF : 1);
  const course: Course = {
    seen,
    shortSince: isShort ? (before.shortSince ?? now) : undefined,
    blindSince: obstacle === undefined ? undefined : (before.blindSince ?? now),
  };

  const decision =
    reading.loads.length === 0 || isChanging(view, service)
      ? undefined
      : decide(seen, standingOf(scaled), now);
  const cannotGrow =
    decision &&
    decision.replicas > replicas &&
    (hasFailedSpec(service) || unplacedReplicas(view, service) > 0);
  if (decision && !cannotGrow)
    return { course, action: setReplicas(scaled, decision.replicas, decision, now) };

  const lasting = (since: Millis | undefined): since is Millis =>
    since !== undefined && now - since >= Math.min(PROBLEM_MS, rule.downAfterMs);
  let shortage: Shortage | undefined = wasShort;
  if (!isAtMax || (usual && !isShort && reading.isComplete)) shortage = undefined;
  else if (usual && lasting(course.shortSince)) shortage ??= { since: course.shortSince, loads: usual.loads };
  let missingLoad: MissingLoad | undefined = wasBlind;
  if (reading.isComplete) missingLoad = undefined;
  else if (obstacle && lasting(course.blindSince))
    missingLoad ??= { since: course.blindSince, reason: obstacle };
  const isSame = shortage === wasShort && missingLoad === wasBlind;
  return { course, action: isSame ? undefined : noteScaling(scaled, { shortage, missingLoad }) };
}

/** A need above this keeps a service at its maximum. One that cannot have fewer replicas has to need more. */
function shortFrom(rule: ScalingRule): number {
  return rule.max > floorOf(rule) ? rule.max - 1 : rule.max;
}
