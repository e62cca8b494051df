import { CreelError } from "../errors/mod.ts";
import type { Clock, Millis } from "../time/clock.ts";

/** Rejects with `timeout` if `promise` takes longer than `ms`. The work behind the promise is not cancelled. */
export function withTimeout<T>(clock: Clock, ms: Millis, what: string, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, () => reject(new CreelError("timeout", { what, ms })));
    promise.finally(() => timer.cancel()).then(resolve, reject);
  });
}
