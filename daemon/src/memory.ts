// V8 and malloc keep the memory that a burst of work has needed. This gives some back at once, and the rest when creeld is calm again.
import { availableParallelism, loadavg } from "node:os";
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { measureMemory } from "node:vm";
import { type Clock, type Logger, messageOf, sleep } from "@creel/shared";

const LOOK_MS = 10_000;
/** The share of a core below which creeld is calm. */
const CALM = 0.05;
/** Less growth is not worth a collection. */
const GROWTH_BYTES = 16e6;
/** A creeld that never gets calm collects after growing by this factor. Otherwise it would stay at its highest peak. */
const BUSY_GROWTH = 1.25;
/** Compacting holds the thread for a millisecond or two for each MB that is in use. Raft elects another leader after a second. */
const MAX_COMPACTED_BYTES = 80e6;
/** With more processes for each core, that would take several times as long. */
const MAX_LOAD = 3;
/** V8 keeps freed pages for two periods of 8 s. */
const V8_POOL_MS = 18_000;
/** Buffers are freed in the background after a collection. */
const SWEEP_MS = 200;

/** Watches this process's resident memory until `signal` aborts. `load` gives the machine's load for each core. */
export async function returnMemory(
  clock: Clock,
  logger: Logger,
  signal: AbortSignal,
  load = (): number => (loadavg()[0] ?? 0) / availableParallelism(),
): Promise<void> {
  let lowest = 0;
  let afterTrim = process.memoryUsage.rss();
  while (!signal.aborted) {
    const before = process.cpuUsage();
    await sleep(clock, LOOK_MS, signal);
    const { user, system } = process.cpuUsage(before);
    const resident = process.memoryUsage.rss();
    lowest = Math.min(lowest, resident);
    const isCalm = (user + system) / 1000 <= CALM * LOOK_MS && load() <= MAX_LOAD;
    afterTrim = Math.min(afterTrim, resident);
    if (signal.aborted || resident < (isCalm ? lowest + GROWTH_BYTES : afterTrim * BUSY_GROWTH)) continue;
    try {
      await collect();
      if (isCalm && getHeapStatistics().used_heap_size < MAX_COMPACTED_BYTES) await compactHeap();
      await sleep(clock, isCalm ? V8_POOL_MS : SWEEP_MS, signal);
      trimMalloc();
    } catch (error) {
      logger.debug({ error: messageOf(error) }, "could not give memory back");
    }
    afterTrim = process.memoryUsage.rss();
    if (isCalm) lowest = afterTrim;
    logger.debug({ before: resident, after: afterTrim }, "gave memory back");
  }
}

/** A measurement starts a collection that marks in small steps. `gc()` would hold the thread several times as long. */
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
