// Many short pieces of work on the main thread, which also serves Raft and heartbeats. For long ones, see thread.ts.
import { setImmediate, setTimeout } from "node:timers/promises";

/** After so much work of all callers together, the thread turns to other things. */
const SLICE_MS = 10;

/** The work since the last pause. */
let busyMs = 0;
let pause: Promise<void> | undefined;

/** Runs work that is short enough by itself, but may come many times in a row. */
export async function inTurn<T>(work: () => T): Promise<T> {
  while (busyMs >= SLICE_MS) await rest();
  const began = performance.now();
  try {
    return work();
  } finally {
    busyMs += performance.now() - began;
  }
}

/** After a slice that was too long, other work gets as much time. */
function rest(): Promise<void> {
  pause ??= (busyMs > 3 * SLICE_MS ? setTimeout(busyMs) : setImmediate()).then(() => {
    [pause, busyMs] = [undefined, 0];
  });
  return pause;
}
