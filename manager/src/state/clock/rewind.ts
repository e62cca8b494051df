// The store's time is monotonic, which preserves the order of tasks. After a clock that was ahead is corrected, every delay
// measured from a stored time would be too long by the same amount. The leader therefore rewinds the stored times.

import { type Millis, maxOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Kind, type Stored, write } from "@creel/shared/kind";
import { HEALTH_RECORDS } from "@creel/shared/kinds/health";
import { ADDRESS_RELEASES, mapCoreTimes, mapTimes, type StoreView } from "../store/mod.ts";

/** Smaller clock jumps are tolerated without a rewind. */
export const MIN_STEP_MS = 10_000;

/**
 * The fields of a stored kind that hold the times of events, and deadlines. Leave out the times of backed-up data, and the expiry
 * of previews and users: if the clock is now behind, its later correction would expire them early.
 */
export interface StoredTimes {
  kind: Kind<Stored>;
  events?: string[];
  deadlines?: string[];
}

/** The kinds that the core writes. Features declare theirs with the hook `storedTimes`. */
const CORE_TIMES: StoredTimes[] = [
  { kind: HEALTH_RECORDS, events: ["since", "changedAt", "restartedAt"] },
  { kind: ADDRESS_RELEASES, events: ["releasedAt", "usedSince"] },
];

export function needsRewind(view: StoreView, now: Millis): boolean {
  return view.time - now >= MIN_STEP_MS;
}

/** The actions, for a single log entry, that shift stored times so that none of the events lies after `now`. */
export function rewind(view: StoreView, now: Millis, ofFeatures: StoredTimes[]): Action[] {
  const kinds = [...CORE_TIMES, ...ofFeatures];
  const step = view.time - now;
  const times = new Set([view.time]);
  const collect = (time: Millis): Millis => {
    times.add(time);
    return time;
  };
  mapCoreTimes(view, collect);
  for (const { kind, events } of kinds) mapTimes(view.list(kind), new Set(events), collect);
  const table = rewound([...times], now, step);
  const writes = kinds.flatMap(({ kind, events, deadlines }) =>
    view.list(kind).flatMap((object) => {
      const moved = mapTimes(object, new Set(events), (time) => table.get(time) ?? time);
      const isAhead = object.meta.updatedAt > now;
      const next = mapTimes(moved, new Set(deadlines), (time) =>
        isAhead && time > now ? time - step : time,
      );
      return next === object ? [] : write([kind.put(next, object.meta.version)]);
    }),
  );
  return [
    { kind: { $case: "rewindTime", value: { from: [...table.keys()], to: [...table.values()] } } },
    ...writes,
  ];
}

/** Maps old times to new ones, omitting unchanged times. Preserves their order and, as far as possible, their intervals. */
export function rewound(times: Millis[], now: Millis, step: number): Map<Millis, Millis> {
  const sorted = times.toSorted((a, b) => a - b);
  let floor = maxOf(
    sorted.filter((time) => time <= now),
    0,
  );
  const pairs = sorted.map((time): [Millis, Millis] => {
    if (time <= now) return [time, time];
    floor = Math.max(time - step, floor + 1);
    return [time, floor];
  });
  const table = new Map<Millis, Millis>();
  let ceiling = now;
  for (const [time, wanted] of pairs.reverse()) {
    ceiling = Math.min(wanted, ceiling - 1);
    if (ceiling !== time) table.set(time, ceiling);
  }
  return table;
}
