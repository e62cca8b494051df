// creel-engine needs a little disk space to start. A file holds it, so that a node with a full disk comes up and can be cleared.
import { randomBytes } from "node:crypto";
import { appendFileSync, statfsSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { type Logger, messageOf } from "@creel/shared";

const BYTES = 1 << 20;
/** What a full disk is left of it, for the rest of the daemon's start. */
const SPARE_BYTES = 128 << 10;

const fileIn = (dataRoot: string): string => join(dataRoot, "start-reserve");
const sizeOf = (file: string): number => statSync(file, { throwIfNoEntry: false })?.size ?? 0;

/** Frees the space if the disk has hardly any other. */
export function releaseStartReserve(dataRoot: string): void {
  const { bavail, bsize } = statfsSync(dataRoot);
  if (bavail * bsize < BYTES && sizeOf(fileIn(dataRoot)) > 0) truncateSync(fileIn(dataRoot));
}

/** Takes as much of the space as there is. */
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
