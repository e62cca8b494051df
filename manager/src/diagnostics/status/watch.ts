import { isDeepStrictEqual } from "node:util";
import { type Clock, sleep } from "@creel/shared";
import type { OverviewChanges, TableChanges } from "@creel/shared/api/overview";
import type { ClusterStatus } from "@creel/shared/api/status";
import type { LiveUsage, UsageTables } from "../usage/live-usage.ts";
import type { ActivityLog } from "./activity.ts";
import type { Summaries } from "./summaries.ts";

/** Changes within this time are sent as one update. */
const BATCH_MS = 200;
/** Maximum interval between updates: some problems appear with time alone, and clients need to detect a lost connection. */
const KEEPALIVE_MS = 4_000;

/** The state that is watched. */
export interface Snapshot extends Summaries {
  index: number;
  status: ClusterStatus;
}

export interface WatchSources {
  snapshot(): Snapshot;
  /** Calls `listener` when the snapshot may have changed; returns an unsubscribe function. */
  onChange(listener: () => void): () => void;
  usage: LiveUsage;
  activity: ActivityLog;
  clock: Clock;
}

/** Yields deltas until `signal` aborts. Nothing is queued for a slow reader: it gets fewer, larger deltas. */
export async function* watch(sources: WatchSources, signal: AbortSignal): AsyncGenerator<OverviewChanges> {
  const { clock, usage, activity } = sources;
  let changed = new AbortController();
  const wake = () => changed.abort();
  const subscriptions = [sources.onChange(wake), usage.watch(wake)];
  signal.addEventListener("abort", wake);
  let before: Snapshot | undefined;
  let usedBefore: UsageTables | undefined;
  let sentActivityCount = 0;
  try {
    while (!signal.aborted) {
      changed = new AbortController();
      const [now, used, newActivity] = [
        sources.snapshot(),
        usage.tables(),
        activity.after(sentActivityCount),
      ];
      sentActivityCount = activity.count;
      yield {
        Now: new Date(clock.now()).toISOString(),
        Index: now.index,
        Status: ifChanged(before?.status, now.status),
        Nodes: differences(before?.nodes, now.nodes),
        Services: differences(before?.services, now.services),
        Tasks: differences(before?.tasks, now.tasks),
        NodeUsage: differences(usedBefore?.nodes, used.nodes),
        TaskUsage: differences(usedBefore?.tasks, used.tasks),
        Missing: ifChanged(usedBefore?.missing, used.missing),
        Activity: newActivity.length > 0 ? newActivity : undefined,
      };
      [before, usedBefore] = [now, used];
      await sleep(clock, BATCH_MS, signal);
      await sleep(clock, KEEPALIVE_MS, changed.signal);
    }
  } finally {
    signal.removeEventListener("abort", wake);
    for (const unsubscribe of subscriptions) unsubscribe();
  }
}

function ifChanged<T>(before: T | undefined, now: T): T | undefined {
  return isDeepStrictEqual(before, now) ? undefined : now;
}

function differences<T>(
  before: Map<string, T> | undefined,
  now: Map<string, T>,
): TableChanges<T> | undefined {
  if (before === now) return undefined;
  const changes: [string, T | null][] = [];
  for (const [id, value] of now) if (!isDeepStrictEqual(before?.get(id), value)) changes.push([id, value]);
  for (const id of before?.keys() ?? []) if (!now.has(id)) changes.push([id, null]);
  return changes.length > 0 ? Object.fromEntries(changes) : undefined;
}
