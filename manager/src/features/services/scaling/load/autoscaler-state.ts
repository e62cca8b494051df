// Pure per-service autoscaler step: folds a reading into the leader's in-memory state, and derives the store action.
import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { MissingLoad, Shortage } from "@creel/shared/gen/cluster/v1/objects.ts";
import { minAwakeReplicas, type ScalingRule } from "@creel/shared/policy";
import type { StoreView } from "../../../../state/store/mod.ts";
import { type AutoscaledService, setReplicas, setScalingStatus } from "../replicas.ts";
import { hasFailedSpec, isChanging, unplacedReplicas } from "../spare-replicas.ts";
import { addReading, decide, EMPTY_LOAD_HISTORY, type LoadHistory, sustainedDemand } from "./decide.ts";
import type { ReadingResult } from "./readings.ts";

/** A condition is reported after this long, or after the rule's scale-down delay if that is shorter. */
const PROBLEM_MS = 60_000;
/** Hysteresis: a shortage clears at this fraction of the load that starts it. */
const SHORTAGE_CLEAR_RATIO = 0.9;

/** The leader's in-memory state for one service. */
export interface AutoscalerState {
  history: LoadHistory;
  /** When the load began to hold the service at its maximum. */
  shortageSince?: Millis | undefined;
  /** When a metric became unavailable. */
  unmeasuredSince?: Millis | undefined;
}

export const INITIAL_AUTOSCALER_STATE: AutoscalerState = { history: EMPTY_LOAD_HISTORY };

/** Processes one reading. The action either scales the service or updates its reported conditions. */
export function advance(
  view: StoreView,
  scaled: AutoscaledService,
  before: AutoscalerState,
  { reading, failure }: ReadingResult,
  now: Millis,
): { state: AutoscalerState; action: Action | undefined } {
  const { service, rule, replicas } = scaled;
  const history = reading.loads.length > 0 ? addReading(before.history, reading, rule) : before.history;
  const { shortage: storedShortage, missingLoad: storedMissingLoad } = service.scaling ?? {};
  const usual = sustainedDemand(history);
  const isAtMax = replicas === rule.max;
  const threshold = shortageThreshold(rule) * (storedShortage ? SHORTAGE_CLEAR_RATIO : 1);
  const isShort = isAtMax && usual && usual.replicas > threshold;
  const state: AutoscalerState = {
    history,
    shortageSince: isShort ? (before.shortageSince ?? now) : undefined,
    unmeasuredSince: failure === undefined ? undefined : (before.unmeasuredSince ?? now),
  };

  const mayScale = reading.loads.length > 0 && !isChanging(view, service);
  const decision = mayScale ? decide(history, scaled, now) : undefined;
  const canGrow = (): boolean => !hasFailedSpec(service) && unplacedReplicas(view, service) === 0;
  if (decision && (decision.replicas <= replicas || canGrow()))
    return { state, action: setReplicas(scaled, decision.replicas, decision, now) };

  const lasting = (since: Millis | undefined): since is Millis =>
    since !== undefined && now - since >= Math.min(PROBLEM_MS, rule.downAfterMs);
  let shortage: Shortage | undefined = storedShortage;
  if (!isAtMax || (usual && !isShort && reading.isComplete)) shortage = undefined;
  else if (usual && lasting(state.shortageSince))
    shortage ??= { since: state.shortageSince, loads: usual.loads };
  let missingLoad: MissingLoad | undefined = storedMissingLoad;
  if (reading.isComplete) missingLoad = undefined;
  else if (failure && lasting(state.unmeasuredSince))
    missingLoad ??= { since: state.unmeasuredSince, reason: failure };
  const isSame = shortage === storedShortage && missingLoad === storedMissingLoad;
  return { state, action: isSame ? undefined : setScalingStatus(scaled, { shortage, missingLoad }) };
}

/** The demand above which a service is held at its maximum. With a fixed replica count, demand must exceed that count. */
function shortageThreshold(rule: ScalingRule): number {
  return rule.max > minAwakeReplicas(rule) ? rule.max - 1 : rule.max;
}
