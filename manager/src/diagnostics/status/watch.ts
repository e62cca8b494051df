import { isDeepStrictEqual } from "node:util";
import { type Clock, sleep } from "@creel/shared";
import type { OverviewChanges, TableChanges } from "@creel/shared/api/overview";
import type { ClusterStatus } from "@creel/shared/api/status";
import type { LiveUsage, UsageTables } from "../usage/live-usage.ts";
import type { ActivityLog } from "./activity.ts";
import type { Summaries } from "./summaries.ts";

/** Changes within this time make one line. */
const GATHER_MS = 200;
/** A line comes at least this often: problems also begin by the passing of time, and clients notice a lost connection. */
const QUIET_MS = 4_000;

/** The state that is watched. */
export interface Snapshot extends Summaries {
  index: number;
  status: ClusterStatus;
}

export interface WatchSources {
  snapshot(): Snapshot;
  /** Calls `listener` when the snapshot may have changed; returns a function that ends that. */
  onChange(listener: () => void): () => void;
  usage: LiveUsage;
  activity: ActivityLog;
  clock: Clock;
}

/**
 * Yields the differences to what it has yielded before, until `signal` aborts. Nothing is queued for a slow reader: it gets
 * fewer and larger lines.
 */
export async function* watch(sources: WatchSources, signal: AbortSignal): AsyncGenerator<OverviewChanges> {
  const { clock, usage, activity } = sources;
  let changed = new AbortController();
  const wake = () => changed.abort();
  const ends = [sources.onChange(wake), usage.watch(wake)];
  signal.addEventListener("abort", wake);
  let before: Snapshot | undefined;
  let usedBefore: UsageTables | undefined;
  let told = 0;
  try {
    while (!signal.aborted) {
      changed = new AbortController();
      const [now, used, news] = [sources.snapshot(), usage.tables(), activity.after(told)];
      told = activity.count;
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
        Activity: news.length > 0 ? news : undefined,
      };
      [before, usedBefore] = [now, used];
      await sleep(clock, GATHER_MS, signal);
      await sleep(clock, QUIET_MS, changed.signal);
    }
  } finally {
    signal.removeEventListener("abort", wake);
    for (const end of ends) end();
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
