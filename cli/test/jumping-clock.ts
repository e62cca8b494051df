/** A clock that advances `time.now` to each timer instead of waiting for it. */
export function jumpingClock(time: { now: number }) {
  return {
    now: () => time.now,
    after(ms: number, run: () => void) {
      const timer = setImmediate(() => {
        time.now += ms;
        run();
      });
      return { cancel: () => clearImmediate(timer) };
    },
  };
}
