// Which times base backups and the pieces of their logs reach. Lists, restores and the retention all go by this.

import type { BaseBackup, LogPiece } from "../gen/creel/cluster/v1/continuous.ts";
import type { RepositorySnapshot } from "../gen/creel/cluster/v1/volumes.ts";
import type { Millis } from "../time/clock.ts";
import { compareIds } from "../util/ids.ts";

/** A snapshot on which a log can be replayed. */
export type Base = RepositorySnapshot & { base: BaseBackup };

/** A time without a gap, to each moment of which a database can be restored. */
export interface Span {
  from: Millis;
  /** Before `from` for a moment after the first base backup: then only the end of the log can be restored. */
  until: Millis;
  /** Oldest first; the first is of `from`. */
  bases: Base[];
  /** The whole of its log. */
  log: LogPiece;
}

/** Joins the pieces that touch each other. */
export function joinPieces(pieces: LogPiece[]): LogPiece[] {
  const joined: LogPiece[] = [];
  const sorted = pieces.toSorted((a, b) => compareIds(a.chainId, b.chainId) || a.from - b.from);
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

/** The spans, by their ends. A base backup whose log is not there from its start to its end is in none. */
export function spansOf(snapshots: RepositorySnapshot[], pieces: LogPiece[]): Span[] {
  const all = snapshots
    .filter((each): each is Base => each.base !== undefined)
    .sort((a, b) => a.time - b.time);
  return joinPieces(pieces)
    .flatMap((log): Span[] => {
      const bases = all.filter(({ base }) => covers(log, base));
      const [first] = bases;
      if (!first) return [];
      return [{ from: first.time, until: log.until, bases, log }];
    })
    .sort((a, b) => a.until - b.until);
}

/** Whether the log goes on from the base backup. */
export function covers(log: LogPiece, { chainId, start, end }: BaseBackup): boolean {
  return log.chainId === chainId && log.from <= start && log.to >= end;
}

/** The base backup from which a time is reached with the least log; before the span, its first. */
export function baseFor({ bases }: Span, time: Millis): Base | undefined {
  return bases.findLast((each) => each.time <= time) ?? bases[0];
}
