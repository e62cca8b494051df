// The autoscaling algorithm, as pure functions. It scales up quickly and down slowly.

import { type Millis, maxOf } from "@creel/shared";
import type { Load, ScaleChange } from "@creel/shared/gen/cluster/v1/objects.ts";
import { clampToRule, minAwakeReplicas, type ScalingRule } from "@creel/shared/policy";
import type { ScaleReason } from "../../../../state/feature-state/scaling-rule.ts";
import type { AutoscaledService } from "../replicas.ts";

/** Dead band: the load must exceed the target by this factor to scale up, and be below it by this factor to scale down. */
const TOLERANCE = 1.1;
/** Two readings in a row at this multiple of the target are acted on at once. */
const SURGE = 2;
/** The scale-up factor when doubling saturated replicas was not enough. The two steps cover a tenfold load. */
const REPEATED_SATURATION_FACTOR = 5;
/** For this long after a scale-up, any excess load counts as a surge. */
const RISING_MS = 10_000;
/** The sustained load is the median over this window, once half of the window is sampled. */
const MEDIAN_WINDOW_MS = 20_000;
/** An older reading says nothing about the present. */
export const STALE_MS = 6_000;
/** With a longer time between complete readings, a peak may have been missed. */
const MAX_GAP_MS = 10_000;
const BETWEEN_STEPS_DOWN_MS = 30_000;
/** Each scale-down that had to be reverted doubles the next scale-down delay, up to this many times. */
const MAX_DOUBLINGS = 3;
/** A reverted scale-down is forgotten after this multiple of the rule's delay. */
const REMEMBERED_WAITS = 24;

/** A service's loads at one time. */
export interface Reading {
  at: Millis;
  loads: Load[];
  /** If false, some metrics are missing and the real load may be higher. */
  isComplete: boolean;
  /** The number of serving replicas if they are CPU-saturated, otherwise 0. */
  saturated: number;
}

/** The fractional replica count that the highest of these loads requires. */
export interface ReplicaDemand {
  at: Millis;
  loads: Load[];
  replicas: number;
}

/** A service's load history. It is kept in memory, so a new leader waits before it scales down. */
export interface LoadHistory {
  /** The readings in the median window, oldest first. */
  readings: Reading[];
  /** A sliding-window maximum of the sustained load over the scale-down delay, in descending order. */
  peaks: ReplicaDemand[];
  /** The latest gapless period of complete readings. */
  known: { from: Millis; to: Millis } | undefined;
}

export const EMPTY_LOAD_HISTORY: LoadHistory = { readings: [], peaks: [], known: undefined };

/** The service's stored scaling state. */
export type ScaleStatus = Omit<AutoscaledService, "service">;

export interface Decision extends ScaleReason {
  replicas: number;
}

export function addReading(
  { readings: earlier, peaks, known }: LoadHistory,
  reading: Reading,
  rule: ScalingRule,
): LoadHistory {
  const { at, isComplete } = reading;
  const readings = [...earlier.filter((each) => each.at > at - MEDIAN_WINDOW_MS && each.at < at), reading];
  const sustained = { ...medianOf(readings.map(demandOf)), at };
  const isContinuous = known !== undefined && at > known.to && at - known.to <= MAX_GAP_MS;
  return {
    readings,
    peaks: [
      ...peaks.filter((peak) => peak.at >= at - rule.downAfterMs && peak.replicas > sustained.replicas),
      sustained,
    ],
    known: isComplete ? { from: isContinuous ? known.from : at, to: at } : known,
  };
}

/** Returns the new replica count, or undefined for no change. */
export function decide(history: LoadHistory, status: ScaleStatus, now: Millis): Decision | undefined {
  const latest = history.readings.at(-1);
  if (!latest || Math.abs(now - latest.at) > STALE_MS) return undefined;
  return scaleUp(history, status, now) ?? (latest.isComplete ? scaleDown(history, status, now) : undefined);
}

/** The recent median demand, which ignores short spikes and dips. Undefined with too few readings. */
export function sustainedDemand({ readings, peaks }: LoadHistory): ReplicaDemand | undefined {
  const span = (readings.at(-1)?.at ?? 0) - (readings[0]?.at ?? 0);
  return span >= MEDIAN_WINDOW_MS / 2 && readings.length > 2 ? peaks.at(-1) : undefined;
}

/** Whether more replicas may be needed in a moment, so that the next reading should come soon. */
export function isUrgent({ readings }: LoadHistory, status: ScaleStatus, now: Millis): boolean {
  const latest = readings.at(-1);
  if (!latest || status.replicas >= status.rule.max) return false;
  return (
    isRising(status, now) || latest.saturated > 0 || demandOf(latest).replicas >= SURGE * status.replicas
  );
}

function scaleUp(history: LoadHistory, status: ScaleStatus, now: Millis): Decision | undefined {
  const { rule, replicas } = status;
  const more = (need: ReplicaDemand | undefined, excess: number, cause: Decision["cause"]): Decision[] => {
    if (!need || need.replicas < replicas * excess) return [];
    const wanted = clampToRule(rule, wholeReplicas(need.replicas));
    return wanted > replicas ? [{ replicas: wanted, cause, loads: need.loads }] : [];
  };
  const rising = isRising(status, now);
  const lastTwo = history.readings.slice(-2).filter(({ at }) => now - at <= STALE_MS);
  const lower = (of: (reading: Reading) => ReplicaDemand): ReplicaDemand | undefined =>
    lastTwo.length === 2 ? lastTwo.map(of).sort(byReplicas)[0] : undefined;
  // Saturated replicas do not show how much more is needed. If twice as many were not enough, the next step is larger.
  const guess = (reading: Reading): ReplicaDemand => ({
    ...reading,
    replicas: reading.saturated * (rising ? REPEATED_SATURATION_FACTOR : SURGE),
  });
  // Readings from before the last scale-up cover fewer replicas, and do not count.
  const hasAllSaturated = lastTwo.every(({ saturated }) => saturated >= replicas);
  const present = lower(demandOf);
  const sustained = sustainedDemand(history);
  const candidates = [
    ...more(present, rising ? TOLERANCE : SURGE, "load"),
    // Cap the median at the current load, which may have fallen.
    ...more(sustained && present && [sustained, present].sort(byReplicas)[0], TOLERANCE, "load"),
    ...more(hasAllSaturated ? lower(guess) : undefined, SURGE, "saturation"),
  ];
  return candidates.sort((a, b) => b.replicas - a.replicas)[0];
}

function scaleDown(
  { readings, peaks, known }: LoadHistory,
  status: ScaleStatus,
  now: Millis,
): Decision | undefined {
  const { rule, replicas, changes } = status;
  const [peak, latest] = [peaks[0], readings.at(-1)];
  if (!peak || !latest || !known || known.to - known.from < rule.downAfterMs) return undefined;
  const last = changes.at(-1);
  if (last && now - last.at < cooldownAfter(last, status, now)) return undefined;
  // a load that is just coming back is not in the median yet
  const present = demandOf(latest);
  const need = present.replicas > peak.replicas ? present : peak;
  const lowest = Math.max(Math.floor(replicas / 2), minAwakeReplicas(rule));
  const wanted = Math.max(wholeReplicas(need.replicas * TOLERANCE), lowest);
  return wanted < replicas && latest.saturated === 0
    ? { replicas: wanted, cause: "load", loads: need.loads }
    : undefined;
}

/** The scale-down cooldown after this change. */
function cooldownAfter(last: ScaleChange, { rule, changes }: ScaleStatus, now: Millis): Millis {
  const { downAfterMs } = rule;
  if (isStepDown(last)) return Math.min(BETWEEN_STEPS_DOWN_MS, downAfterMs);
  const reverted = changes.filter((change, i) => {
    const before = changes[i - 1];
    const isRecent = now - change.at < REMEMBERED_WAITS * downAfterMs;
    return (
      isRecent && before && isStepDown(before) && isStepUp(change) && change.at - before.at < downAfterMs
    );
  });
  return downAfterMs * 2 ** Math.min(reverted.length, MAX_DOUBLINGS);
}

const isStepDown = ({ cause, from, to }: ScaleChange): boolean => cause === "load" && to < from;
const isStepUp = ({ cause, from, to }: ScaleChange): boolean =>
  (cause === "load" || cause === "saturation") && to > from;

function isRising({ changes }: ScaleStatus, now: Millis): boolean {
  const last = changes.at(-1);
  return last !== undefined && isStepUp(last) && now - last.at < RISING_MS;
}

function demandOf({ at, loads }: Reading): ReplicaDemand {
  const replicas = maxOf([0, ...loads.map(({ total, target }) => total / target)]);
  return { at, loads, replicas };
}

const byReplicas = (a: ReplicaDemand, b: ReplicaDemand): number => a.replicas - b.replicas;

/** The lower median. */
function medianOf(needs: ReplicaDemand[]): ReplicaDemand {
  return needs.toSorted(byReplicas)[(needs.length - 1) >> 1] as ReplicaDemand;
}

/** Rounds up, with a tolerance for measurement noise. */
export function wholeReplicas(need: number): number {
  return Math.ceil(need - 0.02);
}
