import assert from "node:assert/strict";
import { mock } from "node:test";
import { replyTimeout } from "../src/async/timeout.ts";
import { systemClock } from "../src/time/clock.ts";

describe("the timeout for a peer's reply", () => {
  beforeEach(() => mock.timers.enable({ apis: ["setTimeout"] }));
  afterEach(() => mock.timers.reset());

  function start() {
    const onTimeout = mock.fn();
    const timer = replyTimeout(systemClock, 7_500, onTimeout);
    const timeoutsAfter = (ms: number) => {
      for (let passed = 0; passed < ms; passed += 100) mock.timers.tick(100);
      return onTimeout.mock.callCount();
    };
    return { timer, timeoutsAfter };
  }

  it("expires once, on time", () => {
    assert.deepEqual([7_400, 100, 10_000].map(start().timeoutsAfter), [0, 1, 1]);
  });

  it("leaves a third of its time after a stall", () => {
    const { timeoutsAfter } = start();
    mock.timers.tick(60_000);
    assert.deepEqual([2_400, 100].map(timeoutsAfter), [0, 1]);
  });

  it("can be cancelled until the end", () => {
    const { timer, timeoutsAfter } = start();
    timeoutsAfter(7_400);
    timer.cancel();
    assert.equal(timeoutsAfter(10_000), 0);
  });
});
