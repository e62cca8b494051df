// creel-engine needs a little disk space to start. A file reserves it, so that a node with a full disk can start and be cleaned
// up.
import { randomBytes } from "node:crypto";
import { appendFileSync, statfsSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { type Logger, messageOf } from "@creel/shared";

const BYTES = 1 << 20;
/** Space left free on a full disk for the rest of the daemon's startup. */
const SPARE_BYTES = 128 << 10;

const fileIn = (dataRoot: string): string => join(dataRoot, "start-reserve");
const sizeOf = (file: string): number => statSync(file, { throwIfNoEntry: false })?.size ?? 0;

/** Frees the reserve if the disk is almost full. */
export function releaseStartReserve(dataRoot: string): void {
  const { bavail, bsize } = statfsSync(dataRoot);
  if (bavail * bsize < BYTES && sizeOf(fileIn(dataRoot)) > 0) truncateSync(fileIn(dataRoot));
}

/** Refills the reserve, as far as free space allows. */
export function holdStartReserve(dataRoot: string, logger: Logger): void {
  const file = fileIn(dataRoot);
  try {
    // zeroes would take no space on a file system that compresses
    appendFileSync(file, randomBytes(Math.max(0, BYTES - sizeOf(file))), { mode: 0o600 });
  } catch (error) {
    logger.warn({ error: messageOf(error) }, "cannot hold disk space for the engine's next start");
    if (sizeOf(file) > 0) truncateSync(file, Math.max(0, sizeOf(file) - SPARE_BYTES));
  }
}
