// Time-slices many short jobs on the main thread, so that they do not starve Raft and heartbeats. For long jobs, see thread.ts.
import { setImmediate, setTimeout } from "node:timers/promises";

/** The work budget, shared by all callers, before yielding to the event loop. */
const SLICE_MS = 10;

/** Time spent working since the last yield. */
let busyMs = 0;
let pause: Promise<void> | undefined;

/** Runs a short synchronous job, first yielding to the event loop if the current slice is used up. */
export async function runTimeSliced<T>(work: () => T): Promise<T> {
  while (busyMs >= SLICE_MS) await yieldToEventLoop();
  const startedAt = performance.now();
  try {
    return work();
  } finally {
    busyMs += performance.now() - startedAt;
  }
}

/** After a badly overrun slice, pauses for as long as the slice took. */
function yieldToEventLoop(): Promise<void> {
  pause ??= (busyMs > 3 * SLICE_MS ? setTimeout(busyMs) : setImmediate()).then(() => {
    [pause, busyMs] = [undefined, 0];
  });
  return pause;
}
