// The pieces of logs in the repository, and which of them the retention keeps.
import { hostname } from "node:os";
import type { LogPiece } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { type Repository, RepositorySnapshot, type Retention } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { baseFor, spansOf } from "@creel/shared/log-spans";
import type { StepContext } from "./environment.ts";
import { type Listed, store, tagOf, unescaped } from "./repository.ts";
import { restic } from "./restic.ts";

const LOG = "creel-log";
const DAY_MS = 24 * 3_600_000;

/** A piece with its snapshot. */
export interface StoredPiece extends LogPiece {
  id: string;
}

/** The tag of the pieces that a cluster has stored, and may remove. */
export function ownerTag(clusterId: string, writer: string): string {
  return `log-of=${clusterId}~${writer}`;
}

/** The files of a piece on its receiver, and whose they are. */
export interface Staged extends Pick<RepositorySnapshot, "series" | "clusterId" | "writer"> {
  folderId: string;
  path: string;
  lockMarker: string;
}

/** Stores the staged files of a receiver. */
export async function storePiece(
  context: StepContext,
  repository: Repository,
  { series, clusterId, writer, folderId, path, lockMarker }: Staged,
  { chainId, from, to, sure, until }: LogPiece,
): Promise<void> {
  const tags = Object.entries({ chain: chainId, from, to, sure, until }).map(
    ([key, value]) => `${key}=${value}`,
  );
  // of the snapshots with one host name, the last has all that the others have
  const host = ["@log", series, chainId, from, hostname(), folderId].join(":");
  await store(context, repository, {
    as: RepositorySnapshot.fromPartial({ series: host, clusterId, writer }),
    tags: [LOG, ownerTag(clusterId, writer), ...tags],
    path,
    content: true,
    urgent: true,
    lockMarker,
  });
}

/** The pieces that have this tag too, without those that later ones repeat. */
export async function listPieces(
  context: StepContext,
  repository: Repository,
  tag = LOG,
): Promise<StoredPiece[]> {
  // without --group-by, restic 0.19.0 returns one snapshot in all
  const args = [
    "snapshots",
    "--json",
    "--no-lock",
    "--tag",
    `${LOG},${tag}`,
    "--group-by",
    "host",
    "--latest",
    "1",
  ];
  const groups: { snapshots: Listed[] }[] = JSON.parse(await restic(context, repository, args)) ?? [];
  return groups
    .flatMap(({ snapshots }) => snapshots)
    .sort((a, b) => Date.parse(a.time) - Date.parse(b.time))
    .map(pieceOf);
}

function pieceOf(listed: Listed): StoredPiece {
  const number = (key: string) => Number(tagOf(listed, key));
  const [from, to, sure, until] = [number("from"), number("to"), number("sure"), number("until")];
  const series = unescaped(listed.hostname).split(":").slice(1, -4).join(":");
  const origin = { series, clusterId: tagOf(listed, "cluster"), writer: tagOf(listed, "writer") };
  return { origin, id: listed.id, chainId: tagOf(listed, "chain"), from, to, sure, until };
}

/**
 * What keeps each span whole over the days of `keep.daily`, and back to the oldest of the last `keep.last` backups: the base backups that
 * must stay whatever the retention says of them, and the pieces that none of that needs.
 */
export function retainSpans<Piece extends LogPiece>(
  snapshots: RepositorySnapshot[],
  pieces: Piece[],
  { keep, spared, now }: { keep: Retention; spared: string[]; now: number },
): { bases: Set<string>; expired: Piece[] } {
  const bySeries = Map.groupBy(snapshots, ({ series }) => series);
  const bases = new Set<string>();
  const neededFrom = new Map<string, number>();
  const spans = spansOf(snapshots, pieces);
  for (const span of spans) {
    const series = span.bases[0]?.series ?? "";
    const oldestOfLast = bySeries.get(series)?.slice(-keep.last)[0]?.time ?? 0;
    const since = spared.includes(series) ? 0 : Math.min(now - keep.daily * DAY_MS, oldestOfLast);
    const isWanted = span.until >= since || span.bases.some(({ time }) => time >= since);
    const first = isWanted ? baseFor(span, since) : undefined;
    if (!first) continue;
    bases.add(first.id);
    const { chainId, start } = first.base;
    neededFrom.set(chainId, Math.min(start, neededFrom.get(chainId) ?? start));
  }
  const hasSpan = new Set(spans.map(({ log }) => log.chainId));
  const byChain = Map.groupBy(pieces, ({ chainId }) => chainId);
  const expired = [...byChain].flatMap(([chainId, all]) => {
    const from = neededFrom.get(chainId);
    if (from !== undefined) return all.filter(({ to }) => to < from);
    // its first base backup may be to come
    const isRecent = all.some(({ until }) => until === 0 || until >= now - Math.max(1, keep.daily) * DAY_MS);
    return isRecent && !hasSpan.has(chainId) ? [] : all;
  });
  return { bases, expired };
}
