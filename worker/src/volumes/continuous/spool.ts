// Limits the disk space of the spool: the WAL that a node holds locally for all of its streams.
import { readdirSync, statfsSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathExists } from "@creel/shared/local-files";
import { usableDiskBytes } from "../disk-space.ts";
import { permanentError } from "../environment.ts";
import type { WalDirectory } from "./wal-directory.ts";

/**
 * `share` refers to the space that would be free without the spool. A replication slot on the same disk may use as much again.
 */
const LIMIT = { share: 0.25, bytes: 16 * 2 ** 30 };
/** The segments that a stream needs to work at all, allowed even above the limit. */
const MIN_FILES = 2;

/** The error that aborts a receiver's session when the spool is full. */
export const SPOOL_FULL: Error = permanentError("it has no disk space for more WAL");

/** The spool's size as a fraction of its limit. */
export function spoolUse({ path }: WalDirectory): number {
  const spool = dirname(path);
  const bytes = readdirSync(spool).reduce((sum, chain) => sum + bytesIn(join(spool, chain, "log")), 0);
  const { bavail, bsize } = statfsSync(spool);
  return bytes / Math.min(LIMIT.bytes, (bavail * bsize + bytes) * LIMIT.share);
}

/** Throws {@link SPOOL_FULL} unless the folder may grow. */
export function requireSpoolSpace(folder: WalDirectory): void {
  if (
    usableDiskBytes(folder.path) < 0 ||
    (spoolUse(folder) > 1 && readdirSync(folder.log).length > MIN_FILES)
  )
    throw SPOOL_FULL;
}

/** Needs only one stat, since all segments of a chain have the same size. */
function bytesIn(log: string): number {
  const files = pathExists(log) ? readdirSync(log).sort() : [];
  return files[0] ? files.length * (statSync(join(log, files[0]), { throwIfNoEntry: false })?.size ?? 0) : 0;
}
