// Decides which of a cluster's snapshots a prune removes. Those of other writers always stay.
import type { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP, backupsAmong, CONFIRMATION, DRAFT, type ResticSnapshot, tagOf } from "./repository.ts";

/** The results of the retention policy. */
export interface RetentionVerdict {
  /** The ids of the backups that are outside the policy. */
  old: ReadonlySet<string>;
  /** The ids of the base backups that recovery windows need. */
  bases: ReadonlySet<string>;
  /** The series that keep all their backups. */
  spared: readonly string[];
}

const hasTag = ({ tags = [] }: ResticSnapshot, tag: string): boolean => tags.includes(tag);

function writtenBy(all: ResticSnapshot[], writer: string): ResticSnapshot[] {
  return all.filter((each) => tagOf(each, "writer") === writer);
}

/** The writer's drafts, and its backups whose consistency group was never confirmed. */
export function unfinishedSnapshots(all: ResticSnapshot[], writer: string): ResticSnapshot[] {
  const valid = new Set(backupsAmong(all).map(({ id }) => id));
  return writtenBy(all, writer).filter(
    (each) => hasTag(each, DRAFT) || (hasTag(each, BACKUP) && !valid.has(each.id)),
  );
}

/**
 * The backups that no later one descends from: the last of a deleted volume whose name is in use again, and the last from before
 * a restore of older data. The policy alone would let the later backups displace the only copy of their writes.
 */
function lastOfFormerLines(backups: RepositorySnapshot[]): Set<string> {
  // The origin also separates backups whose record the managers have lost. Without one, nothing is known of the data's history.
  const lineOf = ({ generation, line = 0 }: RepositorySnapshot): string => `${generation?.origin} ${line}`;
  const last = [...Map.groupBy(backups, ({ series }) => series).values()].flatMap((series) =>
    series.filter((each, i) => each.generation?.origin && lineOf(each) !== lineOf(series[i + 1] ?? each)),
  );
  return new Set(last.map(({ id }) => id));
}

/** The writer's backups that nothing retains. A consistency group is retained or removed as a whole, with its confirmation. */
export function expiredSnapshots(
  all: ResticSnapshot[],
  writer: string,
  { old, bases, spared }: RetentionVerdict,
): ResticSnapshot[] {
  const backups = backupsAmong(all);
  const valid = new Set(backups.map(({ id }) => id));
  const former = lastOfFormerLines(backups.filter((each) => each.writer === writer));
  const kept = backups.filter(
    ({ id, series }) => !old.has(id) || spared.includes(series) || bases.has(id) || former.has(id),
  );
  const needed = new Set(kept.map(({ id, moment }) => moment || id));
  return writtenBy(all, writer).filter(
    (each) =>
      (valid.has(each.id) || hasTag(each, CONFIRMATION)) && !needed.has(tagOf(each, "moment") || each.id),
  );
}
