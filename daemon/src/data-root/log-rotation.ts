// creel-engine, the shims and creel-proxy append to descriptors that they inherited, and outlive creeld. So their logs are copied and
// truncated, not renamed. A line that is written between these two steps is lost.
import { createReadStream, createWriteStream } from "node:fs";
import { stat, truncate } from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { type Clock, type Logger, messageOf, sleep, unless } from "@creel/shared";

const LOGS = ["engine.log", "proxy.log"];
const MAX_LOG_BYTES = 10 << 20;
const CHECK_MS = 30_000;

/** Rotates the logs in the data root until `signal` aborts. */
export async function rotateLogs(
  dataRoot: string,
  clock: Clock,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  for (; !signal.aborted; await sleep(clock, CHECK_MS, signal))
    for (const file of LOGS)
      await rotate(join(dataRoot, file)).catch((error: unknown) =>
        logger.warn({ file, error: messageOf(error) }, "cannot rotate a log; retrying"),
      );
}

/** If the log exceeds `maxBytes`, copies its tail to `PATH.1` and truncates it. */
export async function rotate(path: string, maxBytes = MAX_LOG_BYTES): Promise<void> {
  const size = (await stat(path).catch(unless("ENOENT")))?.size ?? 0;
  if (size <= maxBytes) return;
  const end = createReadStream(path, { start: size - maxBytes, end: size + maxBytes });
  // on a full disk, the space matters more than the lines
  await pipeline(end, createWriteStream(`${path}.1`, { mode: 0o640 })).catch(unless("ENOSPC"));
  await truncate(path);
}
