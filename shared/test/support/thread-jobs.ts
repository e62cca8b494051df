import { serveJobs } from "../../src/async/thread.ts";
import { invalid } from "../../src/errors/error.ts";

const recurse = (): number => recurse() + 1;

export const jobs = {
  /** Gets no CPU for a while, as on a busy machine. */
  stall: (ms: number): string => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
  backtrack: (): boolean => /^(a+)+b/.test("a".repeat(99)),
  recurse,
  repeat: (): string[] => Array(5_000).fill("a".repeat(1 << 20)),
  hoard(): number {
    const arrays = Array.from({ length: 400 }, () => Array(100_000).fill(0.5));
    return jobs.stall(600_000).length + arrays.length;
  },
  fail(): never {
    throw Object.assign(invalid("wrong"), { line: 3 });
  },
};

serveJobs(jobs);
