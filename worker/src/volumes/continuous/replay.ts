// Point-in-time recovery: replays WAL on a restored base backup, up to a target time or to the end.
import { chmodSync, lstatSync, mkdirSync, renameSync, truncateSync } from "node:fs";
import { join, posix } from "node:path";
import type { BaseBackup, LogLayout, Replay } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { LogTail, Repository, Unpack } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { covers, mergeWalRanges } from "@creel/shared/recovery-windows";
import { permanentError, type StepContext, withTimeLimit } from "../environment.ts";
import { restic } from "../restic.ts";
import { rsync } from "../rsync.ts";
import { listWalRanges, type StoredWalRange } from "../wal-ranges.ts";
import { type BaseBackupMetadata, readBaseMetadata } from "./base.ts";
import { type Database, PATHS } from "./database.ts";
import { runInSandbox, type Sandbox } from "./programs.ts";
import { databaseOf } from "./servers.ts";
import { readIdleMarks } from "./wal-directory.ts";

const TIMEOUT_MS = 24 * 3_600_000;
/** Margin for asynchronous commits, which reach the disk after their commit time. */
const LATE_COMMIT_MS = 5_000;

/** Downloaded WAL ranges, each in a local directory, ordered by end position. */
export type DownloadedWal = (StoredWalRange & { folder: string })[];

/** Selects the WAL ranges that lead from the base backup to the recovery target; throws if there is a gap. */
export function selectWalRanges(
  all: StoredWalRange[],
  base: BaseBackup,
  { time, to }: Replay,
): StoredWalRange[] {
  const log = mergeWalRanges(all).find((each) => covers(each, base));
  if (!log || log.to < to) throw permanentError("part of the WAL is missing in the repository");
  const pieces = all
    .filter((each) => each.to >= base.start && each.from >= log.from && each.to <= log.to)
    .sort((a, b) => a.to - b.to || a.until - b.until);
  const enough = pieces.find(
    (each) => time > 0 && each.until >= time + LATE_COMMIT_MS && each.to >= base.end,
  );
  return pieces.filter((each) => !enough || each.to <= enough.to || each.from < enough.from);
}

/** Downloads the WAL for a replay, from the repository and from the receivers' spools (`tails`). */
export async function downloadWal(
  context: StepContext,
  repository: Repository,
  base: BaseBackup,
  replay: Replay,
  tails: LogTail[],
): Promise<DownloadedWal> {
  // copy before listing the repository: a receiver deletes only uploaded segments, so none is missed
  const received: StoredWalRange[] = [];
  for (const { piece, copy } of tails) {
    if (!piece || !copy) continue;
    const id = `tail-${received.length}`;
    mkdirSync(join(context.tempDir, id));
    await rsync(context, copy, [], join(context.tempDir, id));
    received.push({ ...piece, id });
  }
  const stored = await listWalRanges(context, repository, `chain=${base.chainId}`);
  const pieces = selectWalRanges([...stored, ...received], base, replay);
  const downloaded = pieces.map((piece) => ({ ...piece, folder: join(context.tempDir, piece.id) }));
  for (const { id, folder } of downloaded)
    if (!received.some((each) => each.id === id))
      await restic(context, repository, ["restore", id, "--no-lock", "--target", folder]);
  return downloaded;
}

/** Replays the WAL on the files in `data`. `unpacked` contains the rest of the snapshot. */
export async function replayWal(
  outer: StepContext,
  request: Unpack & { replay: Replay; base: BaseBackup },
  { unpacked, data }: { unpacked: string; data: string },
  pieces: DownloadedWal,
): Promise<void> {
  const { replay, base } = request;
  const metadata = readBaseMetadata(unpacked);
  const database = databaseOf(metadata.chain.database);
  const { layout } = metadata.chain;
  if (!layout) throw permanentError("the base backup belongs to no stream");
  const log = join(outer.tempDir, "log");
  const requiredPosition = assembleWal(database, layout, { base, time: replay.time, pieces }, log);
  const timedOut = "the WAL replay timed out after 24 hours";
  await withTimeLimit(outer, TIMEOUT_MS, timedOut, async (context) => {
    context.progress("replaying the WAL");
    const sandbox = await sandboxFor(context, database, metadata, request);
    const folders = { [PATHS.volume]: data, [PATHS.log]: log };
    const program = database.replay(posix.join(PATHS.volume, metadata.within), replay.time);
    const { position, atTime } = database.replayed(
      await runInSandbox(context, { ...sandbox, folders, isUrgent: !request.trial }, program),
    );
    // the database treats an unreadable record as the end of its WAL
    if (!atTime && position < requiredPosition)
      throw permanentError(`the WAL is damaged: its replay ends ${requiredPosition - position} bytes early`);
  });
}

/** Moves the needed segments into the directory `log`. Returns the position that replay must reach, unless it stops at `time`. */
export function assembleWal(
  database: Database,
  layout: LogLayout,
  { base, time, pieces }: { base: BaseBackup; time: number; pieces: DownloadedWal },
  log: string,
): number {
  const size = layout.segmentBytes;
  const idleMarks = pieces.flatMap(({ folder }) => readIdleMarks(folder)).sort((a, b) => a.time - b.time);
  const cut = idleMarks.find((mark) => time > 0 && mark.time >= time && mark.position >= base.end)?.position;
  const end = Math.min(cut ?? Number.POSITIVE_INFINITY, pieces.at(-1)?.to ?? 0);
  mkdirSync(log, { mode: 0o755 });
  // continue past `end`: a receiver may have received more than it recorded
  for (let at = base.start - (base.start % size); cut === undefined || at < cut; at += size) {
    const name = database.fileAt(layout, at);
    const from = pieces
      .map(({ folder }) => join(folder, name))
      .findLast((path) => {
        const stats = lstatSync(path, { throwIfNoEntry: false });
        return stats?.isFile() && stats.size === size;
      });
    if (!from && at < end) throw permanentError(`the WAL file ${name} is missing in the repository`);
    if (!from) break;
    const file = join(log, name);
    renameSync(from, file);
    chmodSync(file, 0o644);
    if (cut === undefined || cut >= at + size) continue;
    truncateSync(file, cut - at);
    truncateSync(file, size);
  }
  const requiredPosition = pieces.reduce((most, each) => Math.max(most, each.sure), base.end);
  return Math.min(requiredPosition, cut ?? requiredPosition);
}

/** Uses the service's image if its database version matches the backup's, and otherwise the backup's own image. */
async function sandboxFor(
  context: StepContext,
  database: Database,
  { image, owner, version }: BaseBackupMetadata,
  { dump, prefetch, volume }: Unpack,
): Promise<Sandbox> {
  const sandbox = { name: `creel-replay-${context.operationId}`, owner, folders: {} };
  const versionOf = async (ref: string, auth = dump?.container.registryAuth) => {
    await context.ensureImage(ref, auth, context.signal);
    return (await runInSandbox(context, { ...sandbox, image: ref }, database.version)).trim();
  };
  const current = dump?.container.image;
  // an image without the database's programs has no version
  const found = current && (await versionOf(current).catch(() => ""));
  if (current && found === version) return { ...sandbox, image: current };
  if (found && prefetch.some((each) => each.image === current))
    throw permanentError(
      `the backup is from version ${version} of the database, but the service of ${volume} has version ${found}: restore it into another volume with --to, or first give the service the image ${image}`,
    );
  if ((await versionOf(image)) !== version)
    throw permanentError(
      `the backup is from version ${version} of the database, which the image ${image} no longer has`,
    );
  return { ...sandbox, image };
}
