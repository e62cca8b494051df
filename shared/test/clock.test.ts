import { strict as assert } from "node:assert";
import { mock } from "node:test";
import { systemClock } from "../src/time/clock.ts";

describe("the system clock", () => {
  beforeEach(() => mock.timers.enable({ apis: ["setTimeout"] }));
  afterEach(() => mock.timers.reset());

  it("waits longer than Node's timers can", () => {
    const DAY = 24 * 3_600_000;
    const fired: string[] = [];
    systemClock.after(60 * DAY, () => fired.push("60 days"));
    const cancelled = systemClock.after(60 * DAY, () => fired.push("cancelled"));
    systemClock.after(DAY, () => fired.push("1 day"));
    for (let day = 0; day < 59; day++) mock.timers.tick(DAY);
    assert.deepEqual(fired, ["1 day"]);
    cancelled.cancel();
    // a mocked timer that starts within a tick starts at its end
    for (let day = 0; day < 3; day++) mock.timers.tick(DAY);
    assert.deepEqual(fired, ["1 day", "60 days"]);
  });
});
