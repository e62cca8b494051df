// V8 and malloc retain the memory of a burst of work. This returns some to the OS right away, and the rest once creeld is idle.
import { availableParallelism, loadavg } from "node:os";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { measureMemory } from "node:vm";
import { type Clock, type Logger, messageOf, sleep } from "@creel/shared";

const POLL_MS = 10_000;
/** CPU usage, in cores, below which creeld counts as idle. */
const IDLE_CPU = 0.05;
/** Less growth is not worth a collection. */
const GROWTH_BYTES = 16e6;
/** A creeld that is never idle collects after growing by this factor. Otherwise it would stay at its peak size. */
const BUSY_GROWTH = 1.25;
/** Compaction blocks the thread for 1–2 ms per MB in use, and Raft elects another leader after a second. */
const MAX_COMPACTED_BYTES = 80e6;
/** Load average per core above which compaction would take several times as long. */
const MAX_LOAD = 3;
/** V8 keeps freed pages for two periods of 8 s. */
const V8_POOL_MS = 18_000;
/** Buffers are freed in the background after a collection. */
const SWEEP_MS = 200;

/** Watches this process's resident memory until `signal` aborts. `load` returns the load average per core. */
export async function releaseUnusedMemory(
  clock: Clock,
  logger: Logger,
  signal: AbortSignal,
  load = (): number => (loadavg()[0] ?? 0) / availableParallelism(),
): Promise<void> {
  let lowest = 0;
  let afterTrim = process.memoryUsage.rss();
  while (!signal.aborted) {
    const before = process.cpuUsage();
    await sleep(clock, POLL_MS, signal);
    const { user, system } = process.cpuUsage(before);
    const resident = process.memoryUsage.rss();
    lowest = Math.min(lowest, resident);
    const isIdle = (user + system) / 1000 <= IDLE_CPU * POLL_MS && load() <= MAX_LOAD;
    afterTrim = Math.min(afterTrim, resident);
    if (signal.aborted || resident < (isIdle ? lowest + GROWTH_BYTES : afterTrim * BUSY_GROWTH)) continue;
    try {
      await collect();
      if (isIdle && getHeapStatistics().used_heap_size < MAX_COMPACTED_BYTES) await compactHeap();
      await sleep(clock, isIdle ? V8_POOL_MS : SWEEP_MS, signal);
      trimMalloc();
    } catch (error) {
      logger.debug({ error: messageOf(error) }, "could not give memory back");
    }
    afterTrim = process.memoryUsage.rss();
    if (isIdle) lowest = afterTrim;
    logger.debug({ before: resident, after: afterTrim }, "gave memory back");
  }
}

/** Measuring memory triggers an incremental collection. `gc()` would block the thread several times as long. */
async function collect(): Promise<void> {
  await measureMemory({ execution: "eager" });
}

async function compactHeap(): Promise<void> {
  setFlagsFromString("--compact-on-every-full-gc");
  try {
    await collect();
  } finally {
    setFlagsFromString("--no-compact-on-every-full-gc");
  }
}

/** By itself, glibc only returns what is free at the end of its heap. */
function trimMalloc(): void {
  const { dlopen } = process.getBuiltinModule("node:ffi");
  using libc = dlopen(null, { malloc_trim: { arguments: ["uint64"], return: "int32" } });
  libc.functions.malloc_trim(0n);
}
