import type { Clock } from "@creel/shared/clock";

/** The machine's clock. Unlike the daemon's, its timers keep the process alive. */
export const clientClock: Clock = {
  now: () => Date.now(),
  after(ms, fn) {
    const timer = setTimeout(fn, ms);
    return { cancel: () => clearTimeout(timer) };
  },
};
