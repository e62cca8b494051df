import type { Clock, Timer } from "../time/clock.ts";

const STEPS = 5;

/**
 * A timeout for a peer's reply that does not blame the peer for a stall of this process. After a stall, timers fire before
 * sockets are read. So the last third of `ms` passes in several steps, of which a stall uses up only one.
 */
export function replyTimeout(clock: Clock, ms: number, onTimeout: () => void): Timer {
  const stepMs = Math.floor(ms / 3 / STEPS);
  let stepsLeft = STEPS;
  const step = (): void => {
    if (stepsLeft-- === 0) onTimeout();
    else timer = clock.after(stepMs, step);
  };
  let timer = clock.after(ms - STEPS * stepMs, step);
  return { cancel: () => timer.cancel() };
}
