// Disk space guards that keep backups, restores and moves from filling a disk that the node's tasks need.
import { statfsSync } from "node:fs";
import { hostname } from "node:os";
import { permanentError, type StepContext, withPeriodicCheck } from "./environment.ts";

/** Cap on the space reserved for tasks, which is otherwise 5% of the disk. */
const MAX_RESERVE = 1 << 30;
/** Mirrors and snapshots are given up earlier: below this free share, or half of the initial free share if that is lower. */
const FREE_TO_HOLD = 0.1;
const CHECK_MS = 200;

/** The error with which {@link abortOnLowDisk} aborts its work. */
export const LOW_DISK_ERROR: Error = permanentError("the node's disk was filling up");

function diskSpaceOf(dir: string): { free: number; reserve: number } {
  const { bavail, blocks, bsize } = statfsSync(dir);
  return { free: bavail * bsize, reserve: Math.min((blocks * bsize) / 20, MAX_RESERVE) };
}

/** The free bytes on this directory's disk, minus the reserve for tasks. */
export function usableDiskBytes(dir: string): number {
  const { free, reserve } = diskSpaceOf(dir);
  return free - reserve;
}

/** Throws unless `bytes` more fit on this directory's disk without using the reserve. */
export function requireDiskSpace(dir: string, bytes: number): void {
  const { free, reserve } = diskSpaceOf(dir);
  if (free - reserve >= bytes) return;
  const needed = bytes > 0 ? `${megabytes(bytes)} are needed, ` : "";
  throw permanentError(
    `not enough disk space on ${hostname()}: ${needed}${megabytes(free)} are free, and ${megabytes(reserve)} are reserved for its tasks`,
  );
}

/** Runs work that writes to the volumes' disk, or that of `dir`, and aborts it when it reaches the reserve. */
export function withDiskReserve<T>(
  context: StepContext,
  work: (context: StepContext) => Promise<T>,
  dir: string = context.dir,
): Promise<T> {
  return withPeriodicCheck(context, CHECK_MS, () => requireDiskSpace(dir, 0), work);
}

/** Runs work that holds a mirror or snapshot, and aborts it with {@link LOW_DISK_ERROR} well before tasks need the space. */
export function abortOnLowDisk<T>(
  context: StepContext,
  work: (context: StepContext) => Promise<T>,
): Promise<T> {
  const least = Math.min(FREE_TO_HOLD, freeShare(context.dir) / 2);
  const check = () => {
    if (freeShare(context.dir) < least) throw LOW_DISK_ERROR;
  };
  return withPeriodicCheck(context, CHECK_MS, check, work);
}

/** The share of the disk that would be free after writing `bytes` more. */
export function freeShare(path: string, bytes = 0): number {
  const { bavail, bfree, blocks, bsize } = statfsSync(path);
  // as df counts: without the blocks that are reserved
  return (bavail - bytes / bsize) / (blocks - bfree + bavail);
}

function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`;
}
