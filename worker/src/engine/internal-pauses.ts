// The engine rejects some calls for a paused container. If Creel itself paused it, for a backup or a standby copy, such calls
// wait and retry instead.
import { isCreelError } from "@creel/shared";

/** Only one pause runs at a time. The counter lets a caller detect that a pause ended during its call. */
let current: Promise<void> | undefined;
let endedCount = 0;

/** Marks `work` as an internal pause. It must resume the containers that it pauses within a time limit. */
export async function withInternalPause<T>(work: () => Promise<T>): Promise<T> {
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
export function currentInternalPause(): Promise<void> | undefined {
  return current;
}

/** Wraps a call so that it is retried after {@link withInternalPause} ends. A pause by a user still makes it fail. */
export function retryingAfterInternalPause<Args extends unknown[], T>(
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
