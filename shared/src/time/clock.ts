/** Milliseconds since the epoch. */
export type Millis = number;

/** A timer that can be cancelled. */
export interface Timer {
  cancel(): void;
}

/** The source of time: {@link systemClock} in production, a virtual clock in simulations. */
export interface Clock {
  now(): Millis;
  /** Read it with {@link elapsed}. A clock whose time never jumps may omit it. */
  monotonic?(): number;
  /** Calls `fn` once, `ms` milliseconds from now, however long that is. */
  after(ms: number, fn: () => void): Timer;
}

/** The longest delay of Node's timers: 24.8 days. With a longer delay they fire immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;

/** The machine's clock; its timers do not keep the process alive. */
export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => Math.round(performance.timeOrigin + performance.now()),
  after(ms, fn) {
    let timer: NodeJS.Timeout;
    const wait = (left: number) => {
      timer =
        left > MAX_TIMER_MS
          ? setTimeout(() => wait(left - MAX_TIMER_MS), MAX_TIMER_MS)
          : setTimeout(fn, left);
      timer.unref();
    };
    wait(Math.max(ms, 0));
    return { cancel: () => clearTimeout(timer) };
  },
};

/** Monotonic milliseconds, unaffected by wall clock changes. For delays and timeouts within one process. */
export function elapsed(clock: Clock): number {
  return clock.monotonic?.() ?? clock.now();
}

/** Resolves `ms` milliseconds from now, or as soon as `signal` aborts. */
export function sleep(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const done = () => {
      timer.cancel();
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = clock.after(ms, done);
    signal?.addEventListener("abort", done);
  });
}
