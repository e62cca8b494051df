import assert from "node:assert/strict";
import { DaemonError } from "../src/error.ts";
import { polled, until } from "../src/live/follow.ts";

const MINUTE = 60_000;

/** Polls a manager that fails with `status` for `ms`, on a clock that jumps to each timer. */
async function waitThrough(ms: number, { status = 503, timeout = undefined as number | undefined } = {}) {
  let now = 0;
  const after = (delay: number, run: () => void) => {
    now += delay;
    queueMicrotask(run);
    return { cancel() {} };
  };
  const warnings: string[] = [];
  const outage = { warn: (line: string) => void warnings.push(line), timeout: timeout && timeout * 1e6 };
  const request = async () => (now < ms ? Promise.reject(new DaemonError(status, "no leader")) : "done");
  const states = polled(request, { everyMs: 1_000, outage, clock: { now: () => now, after } as never });
  const result = await until(states, () => true).catch((error: Error) => error.message);
  return { result, warnings, minutes: Math.floor(now / MINUTE) };
}

describe("a waiting command while the managers fail", () => {
  it("goes on through a short outage without a word, and warns once of a long one", async () => {
    assert.deepEqual(await waitThrough(10_000), { result: "done", warnings: [], minutes: 0 });
    const warnings = ["Still waiting for the managers: no leader"];
    assert.deepEqual(await waitThrough(4 * MINUTE), { result: "done", warnings, minutes: 4 });
  });

  it("gives up at its own timeout, after five minutes without one, and never within a minute", async () => {
    const timeouts = [30 * MINUTE, undefined, 5_000];
    const ends = await Promise.all(timeouts.map((timeout) => waitThrough(Infinity, { timeout })));
    assert.deepEqual(
      ends.map(({ result, minutes }) => [result, minutes]),
      [30, 5, 1].map((minutes) => ["no leader", minutes]),
    );
  });

  it("stops at once if the request is rejected", async () => {
    assert.deepEqual(await waitThrough(Infinity, { status: 403 }), {
      result: "no leader",
      warnings: [],
      minutes: 0,
    });
  });
});
