// The store's time is monotonic, which preserves the order of tasks. After a clock that was ahead is corrected, every delay
// measured from a stored time would be too long by the same amount. The leader therefore rewinds the stored times.

import { type Millis, maxOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Kind, type Stored, write } from "@creel/shared/kind";
import { ALERT_SILENCES, ALERTS } from "@creel/shared/kinds/alerts";
import { BACKUP_CONFIGS, BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { CLOSED_PORTS } from "@creel/shared/kinds/closed-ports";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { DNS_HOLD_DOWNS, PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import { HEALTH_RECORDS } from "@creel/shared/kinds/health";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { ROLLOUTS, SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { ACME_CERTIFICATES, NODE_PAUSES } from "@creel/shared/kinds/routes";
import { EJECTED_TASKS, SITE_FAILURES } from "@creel/shared/kinds/site-failures";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import { USERS } from "@creel/shared/kinds/users";
import { mapCoreTimes, mapTimes, type StoreView } from "../store/mod.ts";

/** Smaller clock jumps are tolerated without a rewind. */
export const MIN_STEP_MS = 10_000;

/**
 * The event-time and deadline fields of each kind. Excludes the times of backed-up data, and the expiry of previews and users:
 * if the clock is now behind, its later correction would expire them early.
 */
const KINDS: [kind: Kind<Stored>, events: string[], deadlines: string[]][] = [
  [DEPLOYMENTS, ["startedAt", "endedAt", "appliedAt", "servingSince"], ["probationUntil"]],
  [ROLLOUTS, ["phaseSince", "lookedAt"], []],
  [SITE_WATCHES, ["passedAt"], []],
  [CLOSED_PORTS, ["since"], []],
  [SITE_FAILURES, ["since"], []],
  [HEALTH_RECORDS, ["since", "changedAt", "restartedAt"], []],
  [EJECTED_TASKS, ["since"], []],
  [SLEEPS, ["since"], ["retryAt"]],
  [NODE_PROBLEMS, ["since"], []],
  [NODE_PAUSES, [], ["until"]],
  [PUBLISHED_HOSTS, ["since"], ["until"]],
  [DNS_HOLD_DOWNS, ["healthySince"], []],
  [ALERTS, ["since", "endedAt"], []],
  [ALERT_SILENCES, [], ["until"]],
  [ACME_CERTIFICATES, ["since"], ["retryAt", "askAt"]],
  [OPERATIONS, ["phaseSince", "stoppedAt"], []],
  [PROCEDURES, ["stepSince", "heldSince", "failingSince"], []],
  [BACKUP_CONFIGS, ["backedUpUntil", "verifiedUntil"], []],
  [BACKUP_RECORDS, ["at"], []],
  [USERS, ["ownersSince", "lastRemoval"], []],
];

export function needsRewind(view: StoreView, now: Millis): boolean {
  return view.time - now >= MIN_STEP_MS;
}

/** The actions, for a single log entry, that shift stored times so that none of the events lies after `now`. */
export function rewind(view: StoreView, now: Millis): Action[] {
  const step = view.time - now;
  const times = new Set([view.time]);
  const collect = (time: Millis): Millis => {
    times.add(time);
    return time;
  };
  mapCoreTimes(view, collect);
  for (const [kind, events] of KINDS) mapTimes(view.list(kind), new Set(events), collect);
  const table = rewound([...times], now, step);
  const writes = KINDS.flatMap(([kind, events, deadlines]) =>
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
