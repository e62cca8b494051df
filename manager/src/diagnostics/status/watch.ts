import { isDeepStrictEqual } from "node:util";
import type { Clock } from "@creel/shared";
import type { OverviewChanges, TableChanges } from "@creel/shared/api/overview";
import type { ClusterStatus } from "@creel/shared/api/status";
import type { LiveUsage, UsageTables } from "../usage/live-usage.ts";
import type { ActivityLog } from "./activity.ts";
import type { Summaries } from "./summaries.ts";

/** The state that is watched. */
export interface Snapshot extends Summaries {
  index: number;
  status: ClusterStatus;
}

/** Returns a function that gives one watcher the changes since its previous call. */
export function changeReader(
  usage: LiveUsage,
  activity: ActivityLog,
  clock: Clock,
): (now: Snapshot) => OverviewChanges {
  let sent: { before?: Snapshot; usedBefore?: UsageTables; activityCount: number } = { activityCount: 0 };
  return (now) => {
    const { before, usedBefore, activityCount } = sent;
    const [used, newActivity] = [usage.tables(), activity.after(activityCount)];
    sent = { before: now, usedBefore: used, activityCount: activity.count };
    return {
      Now: new Date(clock.now()).toISOString(),
      Index: now.index,
      Status: ifChanged(before?.status, now.status),
      Nodes: differences(before?.nodes, now.nodes),
      Stacks: differences(before?.stacks, now.stacks),
      Services: differences(before?.services, now.services),
      Tasks: differences(before?.tasks, now.tasks),
      NodeUsage: differences(usedBefore?.nodes, used.nodes),
      TaskUsage: differences(usedBefore?.tasks, used.tasks),
      Missing: ifChanged(usedBefore?.missing, used.missing),
      Activity: newActivity.length > 0 ? newActivity : undefined,
    };
  };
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
