// Disk space on the standby's node. The source learns of a shortage before it pauses anything.
import { statfsSync } from "node:fs";
import { hostname } from "node:os";
import { dropOldest, elapsed, messageOf } from "@creel/shared";
import { diskUsage } from "../changes.ts";
import { permanentError, type StepContext, withPeriodicCheck } from "../environment.ts";

/** Disk space reserved for the node's own tasks. */
const RESERVE = { share: 0.1, maxBytes: 10e9 };
const CHECK_MS = 200;
/**
 * A transfer's size is not known in advance. If it did not fit, it is retried after `ms`, or once free space grows by `factor`.
 */
const RETRY = { ms: 15 * 60_000, factor: 1.1 };
const MAX_REMEMBERED = 1_000;
const NO_SPACE: Error = permanentError(`${hostname()} has too little disk space for it`);

/** By copy id: the spare bytes that were not enough for its last transfer. */
const shortages = new Map<string, { spare: number; at: number }>();

function spareBytes({ dir }: StepContext): number {
  const { bavail, blocks, bsize } = statfsSync(dir);
  return Math.floor(bavail * bsize - Math.min(RESERVE.share * blocks * bsize, RESERVE.maxBytes));
}

/** Throws unless `bytes` more fit without using the reserve. */
export function requireSpace(context: StepContext, bytes = 0): void {
  if (spareBytes(context) < bytes) throw NO_SPACE;
}

/** Runs a copy's transfer, and aborts it when it reaches the reserve. */
export async function withinSpace(
  context: StepContext,
  id: string,
  transfer: (context: StepContext) => Promise<void>,
): Promise<void> {
  const spare = spareBytes(context);
  shortages.delete(id);
  try {
    await withPeriodicCheck(context, CHECK_MS, () => requireSpace(context), transfer);
  } catch (error) {
    // a small disk fills between two checks
    if (!/disk space|ENOSPC/.test(messageOf(error))) throw error;
    shortages.set(id, { spare, at: elapsed(context.clock) });
    dropOldest(shortages, MAX_REMEMBERED);
    throw NO_SPACE;
  }
}

/** The size to which the copy in this folder can grow. 0 if no refresh would fit. */
export async function capacityForCopy(context: StepContext, id: string, folder: string): Promise<number> {
  const [spare, shortage] = [spareBytes(context), shortages.get(id)];
  const isShort =
    shortage && spare < RETRY.factor * shortage.spare && elapsed(context.clock) < shortage.at + RETRY.ms;
  return spare <= 0 || isShort ? 0 : spare + (await diskUsage(context, folder));
}
