import { AssertionError } from "node:assert";
import { setTimeout as delay } from "node:timers/promises";

/** Only meant to catch hangs. Tests share the CPU, so a deadline says nothing about speed. */
export const DEADLINE_MS = 120_000;

/**
 * Polls `condition` until it returns something other than undefined or false. An error such as a refused connection or a failed
 * command means "not yet". A failed assertion fails the test at once: to wait for one, use {@link eventually}.
 */
export async function until<T>(
  what: string,
  condition: () => Promise<T | undefined | false>,
  within = DEADLINE_MS,
  interval = 100,
): Promise<T> {
  const attempt = async (): Promise<T | false> => {
    const result = await condition();
    return result === undefined ? false : result;
  };
  return poll(what, attempt, (error) => error instanceof AssertionError, within, interval);
}

/** Polls `assertions` until they pass, and returns their result. At the deadline, it throws the last one that failed. */
export async function eventually<T>(
  what: string,
  assertions: () => Promise<T>,
  within = DEADLINE_MS,
  interval = 100,
): Promise<T> {
  const attempt = async (): Promise<{ result: T }> => ({ result: await assertions() });
  return (await poll(what, attempt, () => false, within, interval)).result;
}

async function poll<T>(
  what: string,
  attempt: () => Promise<T | false>,
  isFatal: (error: unknown) => boolean,
  within: number,
  interval: number,
): Promise<T> {
  const start = performance.now();
  for (;;) {
    let failure: Error | undefined;
    try {
      const result = await attempt();
      if (result !== false) return result;
    } catch (error) {
      if (isFatal(error)) throw error;
      failure = error as Error;
    }
    const waited = performance.now() - start;
    if (waited > within) throw timeoutError(`${what}: not within ${within / 1000} s`, failure);
    // Many attempts spawn a process, so a long wait backs off to two attempts per second.
    await delay(Math.max(interval, Math.min(waited / 10, 5 * interval, 500)));
  }
}

function timeoutError(summary: string, last: Error | undefined): Error {
  if (last === undefined) return new Error(summary);
  const message = `${summary}; last error: ${last.message}`;
  return last instanceof AssertionError
    ? Object.assign(last, { message })
    : new Error(message, { cause: last });
}

/**
 * For helpers that run a command or send a request: throws unless it had the expected exit code or HTTP status. The
 * error is not an assertion failure, so {@link until} retries.
 */
export function requireStatus(actual: number | null, expected: number, details: string): void {
  if (actual !== expected) throw new Error(`status ${actual} instead of ${expected}: ${details}`);
}
