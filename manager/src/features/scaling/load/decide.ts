// How many replicas a load needs: up quickly, down slowly. Pure: all that it knows is in its arguments.
import { type Millis, maxOf } from "@creel/shared";
import type { Load, ScaleChange } from "@creel/shared/gen/cluster/v1/objects.ts";
import { floorOf, type ScalingRule, withinRule } from "@creel/shared/policy";
import type { ScaleReason } from "../../../state/feature-state/scaling-rule.ts";

/** A load may be so much above its target without more replicas, and has to be so far below it for fewer. */
const TOLERANCE = 1.1;
/** Two readings in a row at this multiple of the target are acted on at once. */
const SURGE = 2;
/** The step after saturated replicas were doubled in vain. Together they meet a tenfold load. */
const SECOND_GUESS = 5;
/** After more replicas were made, any excess counts as a surge for so long. */
const RISING_MS = 10_000;
/** The usual load is the median of this time, once half of it is known. */
const USUAL_MS = 20_000;
/** An older reading says nothing about the present. */
export const STALE_MS = 6_000;
/** With a longer time between complete readings, a peak may have been missed. */
const MAX_GAP_MS = 10_000;
const BETWEEN_STEPS_DOWN_MS = 30_000;
/** Each step down that had to be taken back doubles the wait for the next, so many times at most. */
const MAX_DOUBLINGS = 3;
/** Such a step is forgotten after this multiple of the rule's wait. */
const REMEMBERED_WAITS = 24;

/** A service's loads at one time. */
export interface Reading {
  at: Millis;
  loads: Load[];
  /** If not, some numbers are missing, and there may be more load than this. */
  isComplete: boolean;
  /** The number of replicas that serve, if they use all the processor time that they can get; otherwise 0. */
  saturated: number;
}

/** Loads, and the replicas that the highest of them needs; not rounded. */
export interface Need {
  at: Millis;
  loads: Load[];
  replicas: number;
}

/** What one leader has seen of a service's load. A new leader starts without, and so waits before it scales down. */
export interface Seen {
  /** Those that make the usual load, oldest first. */
  readings: Reading[];
  /** The usual loads within the rule's wait that no later one has exceeded: the first is the highest. */
  peaks: Need[];
  /** The time without a gap for which the load is known. */
  known: { from: Millis; to: Millis } | undefined;
}

/** Before the first reading. */
export const NOTHING_SEEN: Seen = { readings: [], peaks: [], known: undefined };

/** A service as the store has it. */
export interface Standing {
  rule: ScalingRule;
  replicas: number;
  /** Oldest first. */
  changes: readonly ScaleChange[];
}

/** Another number of replicas. */
export interface Decision extends ScaleReason {
  replicas: number;
}

/** Adds a reading. */
export function see({ readings: earlier, peaks, known }: Seen, reading: Reading, rule: ScalingRule): Seen {
  const { at, isComplete } = reading;
  const readings = [...earlier.filter((each) => each.at > at - USUAL_MS && each.at < at), reading];
  const usual = { ...medianOf(readings.map(needOf)), at };
  const goesOn = known !== undefined && at > known.to && at - known.to <= MAX_GAP_MS;
  return {
    readings,
    peaks: [
      ...peaks.filter((peak) => peak.at >= at - rule.downAfterMs && peak.replicas > usual.replicas),
      usual,
    ],
    known: isComplete ? { from: goesOn ? known.from : at, to: at } : known,
  };
}

/** Undefined: the number stays. */
export function decide(seen: Seen, standing: Standing, now: Millis): Decision | undefined {
  const latest = seen.readings.at(-1);
  if (!latest || Math.abs(now - latest.at) > STALE_MS) return undefined;
  return up(seen, standing, now) ?? (latest.isComplete ? down(seen, standing, now) : undefined);
}

/** What the load has needed in the last seconds, without short peaks and dips. Undefined while too little is known. */
export function usualNeed({ readings, peaks }: Seen): Need | undefined {
  const span = (readings.at(-1)?.at ?? 0) - (readings[0]?.at ?? 0);
  return span >= USUAL_MS / 2 && readings.length > 2 ? peaks.at(-1) : undefined;
}

/** Whether more replicas may be needed in a moment, so that the next reading should come soon. */
export function isUrgent({ readings }: Seen, standing: Standing, now: Millis): boolean {
  const latest = readings.at(-1);
  if (!latest || standing.replicas >= standing.rule.max) return false;
  return (
    isRising(standing, now) || latest.saturated > 0 || needOf(latest).replicas >= SURGE * standing.replicas
  );
}

function up(seen: Seen, standing: Standing, now: Millis): Decision | undefined {
  const { rule, replicas } = standing;
  const more = (need: Need | undefined, excess: number, cause: Decision["cause"]): Decision[] => {
    if (!need || need.replicas < replicas * excess) return [];
    const wanted = withinRule(rule, wholeReplicas(need.replicas));
    return wanted > replicas ? [{ replicas: wanted, cause, loads: need.loads }] : [];
  };
  const rising = isRising(standing, now);
  const lastTwo = seen.readings.slice(-2).filter(({ at }) => now - at <= STALE_MS);
  const lower = (of: (reading: Reading) => Need): Need | undefined =>
    lastTwo.length === 2 ? lastTwo.map(of).sort(byReplicas)[0] : undefined;
  // Saturated replicas do not show how much more is needed. If twice as many were not enough, the next step is larger.
  const guess = (reading: Reading): Need => ({
    ...reading,
    replicas: reading.saturated * (rising ? SECOND_GUESS : SURGE),
  });
  // what was read before the last change is of fewer replicas than there are
  const hasAllSaturated = lastTwo.every(({ saturated }) => saturated >= replicas);
  const present = lower(needOf);
  const usual = usualNeed(seen);
  const candidates = [
    ...more(present, rising ? TOLERANCE : SURGE, "load"),
    // a load that has fallen meanwhile needs no more than it is now
    ...more(usual && present && [usual, present].sort(byReplicas)[0], TOLERANCE, "load"),
    ...more(hasAllSaturated ? lower(guess) : undefined, SURGE, "saturation"),
  ];
  return candidates.sort((a, b) => b.replicas - a.replicas)[0];
}

function down({ readings, peaks, known }: Seen, standing: Standing, now: Millis): Decision | undefined {
  const { rule, replicas, changes } = standing;
  const [peak, latest] = [peaks[0], readings.at(-1)];
  if (!peak || !latest || !known || known.to - known.from < rule.downAfterMs) return undefined;
  const last = changes.at(-1);
  if (last && now - last.at < waitAfter(last, standing, now)) return undefined;
  // a load that is just coming back is not in the median yet
  const present = needOf(latest);
  const need = present.replicas > peak.replicas ? present : peak;
  const wanted = maxOf([wholeReplicas(need.replicas * TOLERANCE), Math.floor(replicas / 2)], floorOf(rule));
  return wanted < replicas && latest.saturated === 0
    ? { replicas: wanted, cause: "load", loads: need.loads }
    : undefined;
}

/** How long no replica is taken away after this change. */
function waitAfter(last: ScaleChange, { rule, changes }: Standing, now: Millis): Millis {
  const { downAfterMs } = rule;
  if (isStepDown(last)) return Math.min(BETWEEN_STEPS_DOWN_MS, downAfterMs);
  const takenBack = changes.filter((change, i) => {
    const before = changes[i - 1];
    const isRecent = now - change.at < REMEMBERED_WAITS * downAfterMs;
    return (
      isRecent && before && isStepDown(before) && isStepUp(change) && change.at - before.at < downAfterMs
    );
  });
  return downAfterMs * 2 ** Math.min(takenBack.length, MAX_DOUBLINGS);
}

const isStepDown = ({ cause, from, to }: ScaleChange): boolean => cause === "load" && to < from;
const isStepUp = ({ cause, from, to }: ScaleChange): boolean =>
  (cause === "load" || cause === "saturation") && to > from;

function isRising({ changes }: Standing, now: Millis): boolean {
  const last = changes.at(-1);
  return last !== undefined && isStepUp(last) && now - last.at < RISING_MS;
}

function needOf({ at, loads }: Reading): Need {
  const replicas = maxOf(
    loads.map(({ total, target }) => total / target),
    0,
  );
  return { at, loads, replicas };
}

const byReplicas = (a: Need, b: Need): number => a.replicas - b.replicas;

/** Of two in the middle, the lower. */
function medianOf(needs: Need[]): Need {
  return needs.toSorted(byReplicas)[(needs.length - 1) >> 1] as Need;
}

/** Rounds up, except for the errors of measuring. */
export function wholeReplicas(need: number): number {
  return Math.ceil(need - 0.02);
}
