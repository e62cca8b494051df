import { statfsSync } from "node:fs";
import type { Millis } from "@creel/shared";
import type { FullDisk } from "@creel/shared/gen/cluster/v1/objects.ts";

/** A disk is nearly full from the first percentage on, until it is below the second. */
const FULL = 90;
const RELIEVED = 85;
/** A smaller change is not reported: each report is an entry in the managers' log. */
const STEP = 2;

/** Tells whether a file system is nearly full, in a value that seldom changes. */
export class DiskWatch {
  #reported: FullDisk | undefined;

  check(path: string, now: Millis): FullDisk | undefined {
    const used = percentUsed(path);
    if (!used) return this.#reported;
    const before = this.#reported;
    if (used.percent < (before ? RELIEVED : FULL)) this.#reported = undefined;
    else if (!before || Math.abs(used.percent - before.percent) >= STEP)
      this.#reported = { path, ...used, since: before?.since ?? now };
    return this.#reported;
  }
}

/** Of bytes or of inodes, whichever is more; as `df` has it. */
function percentUsed(path: string): { percent: number; inodes: boolean } | undefined {
  try {
    const { blocks, bfree, bavail, files, ffree } = statfsSync(path);
    const ofBytes = (blocks - bfree) / (blocks - bfree + bavail) || 0;
    const ofInodes = (files - ffree) / files || 0;
    return { percent: Math.ceil(100 * Math.max(ofBytes, ofInodes)), inodes: ofInodes > ofBytes };
  } catch {
    // the folder is not there yet, so its use is unknown
    return undefined;
  }
}
