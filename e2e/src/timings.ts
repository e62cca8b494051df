import { appendFileSync } from "node:fs";

/** How long a step of a test took, and how long it should take at most on an idle machine. */
export interface Timing {
  what: string;
  ms: number;
  goalMs: number;
}

/**
 * Records a duration. Never fails a test, since tests share the CPU; `npm run bench -- recovery` runs the test
 * alone and checks the goal.
 */
export function recordTime(what: string, ms: number, goalMs: number): void {
  const timing: Timing = { what, ms, goalMs };
  const file = process.env.CREEL_TEST_TIMINGS;
  if (file) appendFileSync(file, `${JSON.stringify(timing)}\n`);
}

/** Runs `work`, and records its duration with {@link recordTime}. */
export async function withGoal<T>(what: string, goalMs: number, work: () => Promise<T>): Promise<T> {
  const start = performance.now();
  const result = await work();
  recordTime(what, performance.now() - start, goalMs);
  return result;
}
