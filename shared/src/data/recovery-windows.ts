// Computes recovery windows from base backups and WAL ranges. Listings, restores and retention all use this.

import type { BaseBackup, LogPiece } from "../gen/creel/cluster/v1/continuous.ts";
import type { RepositorySnapshot } from "../gen/creel/cluster/v1/volumes.ts";
import type { Millis } from "../time/clock.ts";
import { compareIds } from "../util/ids.ts";

/** A base backup: a snapshot on which WAL can be replayed. */
export type BaseSnapshot = RepositorySnapshot & { base: BaseBackup };

/** A gapless period, to any point of which a database can be restored. */
export interface RecoveryWindow {
  from: Millis;
  /** Briefly earlier than `from` after the first base backup. Only the end of the WAL can be restored then. */
  until: Millis;
  /** Oldest first; the first was taken at `from`. */
  bases: BaseSnapshot[];
  /** The window's contiguous WAL range. */
  log: LogPiece;
}

/** Merges adjacent or overlapping WAL ranges of the same chain. */
export function mergeWalRanges(ranges: LogPiece[]): LogPiece[] {
  const joined: LogPiece[] = [];
  const sorted = ranges.toSorted((a, b) => compareIds(a.chainId, b.chainId) || a.from - b.from);
  for (const { chainId, from, to, sure, until } of sorted) {
    const last = joined.at(-1);
    if (last?.chainId !== chainId || from > last.to) joined.push({ chainId, from, to, sure, until });
    else {
      last.to = Math.max(last.to, to);
      last.sure = Math.max(last.sure, sure);
      last.until = Math.max(last.until, until);
    }
  }
  return joined;
}

/** The recovery windows, sorted by end time. A base backup is excluded unless the WAL covers it from start to end. */
export function recoveryWindowsOf(snapshots: RepositorySnapshot[], ranges: LogPiece[]): RecoveryWindow[] {
  const all = snapshots
    .filter((each): each is BaseSnapshot => each.base !== undefined)
    .sort((a, b) => a.time - b.time);
  return mergeWalRanges(ranges)
    .flatMap((log): RecoveryWindow[] => {
      const bases = all.filter(({ base }) => covers(log, base));
      const [first] = bases;
      if (!first) return [];
      return [{ from: first.time, until: log.until, bases, log }];
    })
    .sort((a, b) => a.until - b.until);
}

/** Whether the WAL range covers the base backup from start to end. */
export function covers(log: LogPiece, { chainId, start, end }: BaseBackup): boolean {
  return log.chainId === chainId && log.from <= start && log.to >= end;
}

/** The base backup that needs the least WAL replay to reach `time`; the first one if `time` precedes the window. */
export function baseFor({ bases }: RecoveryWindow, time: Millis): BaseSnapshot | undefined {
  return bases.findLast((each) => each.time <= time) ?? bases[0];
}
