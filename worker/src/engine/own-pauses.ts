// The engine refuses some calls for a paused container. If Creel itself has paused it, for a backup or a standby copy, they wait instead.
import { isCreelError } from "@creel/shared";

/** Pauses take turns. The counter tells a caller that one has ended while its call was under way. */
let current: Promise<void> | undefined;
let endedCount = 0;

/** Runs work that pauses containers, and resumes them within a time limit. */
export async function asOwnPause<T>(work: () => Promise<T>): Promise<T> {
  const { promise, resolve } = Promise.withResolvers<void>();
  current = promise;
  try {
    return await work();
  } finally {
    current = undefined;
    endedCount++;
    resolve();
  }
}

/** Resolves when the pause that is under way ends. Undefined if there is none. */
export function ownPause(): Promise<void> | undefined {
  return current;
}

/** Wraps a call so that it is repeated after a pause of {@link asOwnPause}. A user's pause still refuses it. */
export function waitingForOwnPause<Args extends unknown[], T>(
  call: (...args: Args) => Promise<T>,
): (...args: Args) => Promise<T> {
  return async (...args: Args): Promise<T> => {
    for (;;) {
      const endedBefore = endedCount;
      try {
        return await call(...args);
      } catch (error) {
        const isPaused = isCreelError(error, "conflict") && /\bpaused\b/.test(error.message);
        if (!isPaused || (current === undefined && endedCount === endedBefore)) throw error;
        await current;
      }
    }
  };
}
