import assert from "node:assert/strict";
import { systemClock } from "@creel/shared";
import { Pace } from "../src/pace.ts";

describe("the election timeout", () => {
  for (const [title, writes, lateTicks, timeoutMs] of [
    ["ignores a single pause", [3, 9_000, 3], [30_000], 1_000],
    ["follows a slow disk", [2_500, 2_500], [], 10_000],
    ["returns after fast writes", [2_500, 2_500, 3, 3, 3], [], 1_000],
    ["follows a lack of CPU", [], [2_000, 3_000, 2_000], 4_000],
    ["has a limit", [90_000, 90_000], [], 60_000],
  ] as const)
    it(title, () => {
      const pace = new Pace(1, 1_000, { ...systemClock, monotonic: () => 0 });
      for (const ms of writes) pace.onWrite(ms);
      for (const ms of lateTicks) pace.onTick(ms);
      assert.equal(pace.timeoutMs, timeoutMs);
    });

  it("follows another member until that has been silent for long", () => {
    let now = 0;
    const pace = new Pace(1, 1_000, { ...systemClock, monotonic: () => now });
    pace.onMessage(2, { diskMs: 1_000, cpuMs: 0 });
    assert.deepEqual([pace.timeoutMs, pace.own], [4_000, undefined]);
    now = 60_000;
    pace.onTick(0);
    assert.equal(pace.timeoutMs, 1_000);
  });
});
