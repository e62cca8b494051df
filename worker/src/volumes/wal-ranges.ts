// Stores, lists and expires WAL in the repository. Each restic snapshot holds one contiguous range of segments, a `LogPiece`.
import { hostname } from "node:os";
import type { LogPiece } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { type Repository, RepositorySnapshot, type Retention } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { baseFor, recoveryWindowsOf } from "@creel/shared/recovery-windows";
import type { StepContext } from "./environment.ts";
import { generationIn, type ResticSnapshot, store, tagOf, unescaped } from "./repository.ts";
import { restic } from "./restic.ts";

const WAL_TAG = "creel-log";
const DAY_MS = 24 * 3_600_000;

/** A WAL range with the id of its snapshot. */
export interface StoredWalRange extends LogPiece {
  id: string;
  /** The receiver's directory that it was uploaded from. */
  folderId?: string | undefined;
}

/** The tag of the WAL ranges that a cluster has uploaded, and may therefore remove. */
export function ownerTag(clusterId: string, writer: string): string {
  return `log-of=${clusterId}~${writer}`;
}

/** A receiver's directory of segments to upload, and its owner. */
export interface StagedWal
  extends Pick<RepositorySnapshot, "series" | "clusterId" | "writer" | "generation"> {
  folderId: string;
  path: string;
  lockMarker: string;
}

/** Uploads a receiver's staged segments as a snapshot. The tag `sure` is the position that a replay must reach. */
export async function uploadWalRange(
  context: StepContext,
  repository: Repository,
  { series, clusterId, writer, generation, folderId, path, lockMarker }: StagedWal,
  { chainId, from, to, sure, until }: LogPiece,
): Promise<void> {
  const tags = Object.entries({ chain: chainId, from, to, sure, until }).map(
    ([key, value]) => `${key}=${value}`,
  );
  // among snapshots with the same host name, the latest is a superset of the others
  const host = ["@log", series, chainId, from, hostname(), folderId].join(":");
  await store(context, repository, {
    as: RepositorySnapshot.fromPartial({ series: host, clusterId, writer, generation }),
    tags: [WAL_TAG, ownerTag(clusterId, writer), ...tags],
    path,
    isSnapshotRoot: true,
    urgent: true,
    lockMarker,
  });
}

/** Lists the WAL ranges with this tag, omitting snapshots that a later upload supersedes. */
export async function listWalRanges(
  context: StepContext,
  repository: Repository,
  tag = WAL_TAG,
): Promise<StoredWalRange[]> {
  // without --group-by, restic 0.19.0 returns one snapshot in all
  const args = [
    "snapshots",
    "--json",
    "--no-lock",
    "--tag",
    `${WAL_TAG},${tag}`,
    "--group-by",
    "host",
    "--latest",
    "1",
  ];
  const groups: { snapshots: ResticSnapshot[] }[] = JSON.parse(await restic(context, repository, args)) ?? [];
  return groups
    .flatMap(({ snapshots }) => snapshots)
    .sort((a, b) => Date.parse(a.time) - Date.parse(b.time))
    .map(walRangeOf);
}

function walRangeOf(listed: ResticSnapshot): StoredWalRange {
  const number = (key: string) => Number(tagOf(listed, key));
  const [from, to, sure, until] = [number("from"), number("to"), number("sure"), number("until")];
  const host = unescaped(listed.hostname).split(":");
  const [series, folderId] = [host.slice(1, -4).join(":"), host.at(-1)?.split("~")[0]];
  const origin = { series, clusterId: tagOf(listed, "cluster"), writer: tagOf(listed, "writer") };
  const chainId = tagOf(listed, "chain");
  return { origin, id: listed.id, folderId, chainId, from, to, sure, until, ...generationIn(listed) };
}

/**
 * Keeps each recovery window intact for `keep.daily` days, and back to the oldest of the last `keep.last` backups. Returns the
 * base backups that must be retained regardless of the retention policy, and the WAL ranges that are no longer needed.
 * Nothing expires by age in the series that `spared` lists.
 */
export function retainRecoveryWindows<Range extends LogPiece>(
  snapshots: RepositorySnapshot[],
  ranges: Range[],
  { keep, spared, now }: { keep: Retention; spared: string[]; now: number },
): { bases: Set<string>; expired: Range[] } {
  const bySeries = Map.groupBy(snapshots, ({ series }) => series);
  const bases = new Set<string>();
  const neededFrom = new Map<string, number>();
  const windows = recoveryWindowsOf(snapshots, ranges);
  for (const recoveryWindow of windows) {
    const series = recoveryWindow.bases[0]?.series ?? "";
    const oldestOfLast = bySeries.get(series)?.slice(-keep.last)[0]?.time ?? 0;
    const since = spared.includes(series) ? 0 : Math.min(now - keep.daily * DAY_MS, oldestOfLast);
    const isWanted = recoveryWindow.until >= since || recoveryWindow.bases.some(({ time }) => time >= since);
    const first = isWanted ? baseFor(recoveryWindow, since) : undefined;
    if (!first) continue;
    bases.add(first.id);
    const { chainId, start } = first.base;
    neededFrom.set(chainId, Math.min(start, neededFrom.get(chainId) ?? start));
  }
  const chainsWithWindow = new Set(windows.map(({ log }) => log.chainId));
  const byChain = Map.groupBy(ranges, ({ chainId }) => chainId);
  const expired = [...byChain].flatMap(([chainId, all]) => {
    const from = neededFrom.get(chainId);
    if (from !== undefined) return all.filter(({ to }) => to < from);
    // the chain's first base backup may still be pending
    const isRecent = all.some(({ until }) => until === 0 || until >= now - Math.max(1, keep.daily) * DAY_MS);
    return isRecent && !chainsWithWindow.has(chainId) ? [] : all;
  });
  return { bases, expired };
}
