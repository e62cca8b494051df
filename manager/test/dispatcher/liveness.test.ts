import assert from "node:assert/strict";
import { Liveness } from "../../src/dispatcher/liveness.ts";
import { HandClock } from "../support/hand-clock.ts";

describe("dispatcher/liveness", () => {
  it("reports a node after three periods without a heartbeat", () => {
    const clock = new HandClock();
    const onTimeout: string[] = [];
    const liveness = new Liveness(
      clock,
      () => 1_000,
      (id) => onTimeout.push(`${id}@${clock.now()}`),
    );
    liveness.touch("a");
    liveness.touch("b");
    for (let i = 0; i < 10; i++) {
      clock.advance(1_000);
      liveness.touch("a");
    }
    assert.deepEqual(onTimeout, ["b@3000"]);
    clock.advance(10_000);
    assert.deepEqual(onTimeout, ["b@3000", "a@13000"]);
    assert.equal(clock.waiting, 0);
  });

  it("stops monitoring removed nodes and leaves no timer behind", () => {
    const clock = new HandClock();
    const liveness = new Liveness(
      clock,
      () => 1_000,
      () => assert.fail("nobody is silent"),
    );
    liveness.touch("a");
    liveness.touch("b");
    liveness.forget("a");
    liveness.stop();
    clock.advance(60_000);
    assert.equal(clock.waiting, 0);
  });

  it("applies a shorter period only after the next heartbeat", () => {
    const clock = new HandClock();
    const onTimeout: string[] = [];
    let period = 5_000;
    const liveness = new Liveness(
      clock,
      () => period,
      (id) => onTimeout.push(`${id}@${clock.now()}`),
    );
    liveness.touch("notified");
    liveness.touch("unnotified");
    period = 1_000;
    clock.advance(1_000);
    liveness.touch("notified");
    clock.advance(20_000);
    assert.deepEqual(onTimeout, ["notified@4000", "unnotified@15000"]);
    assert.equal(clock.waiting, 0);
  });

  it("does not report nodes after its process was suspended or the clock was changed", () => {
    const clock = new HandClock();
    const onTimeout: string[] = [];
    const liveness = new Liveness(
      clock,
      () => 1_000,
      (id) => onTimeout.push(`${id}@${clock.now()}`),
    );
    liveness.touch("a");
    clock.jump(3_600_000);
    clock.advance(5_900);
    assert.deepEqual(onTimeout, []);
    liveness.touch("a");
    clock.jump(-7_200_000);
    clock.advance(3_000);
    assert.deepEqual(onTimeout, []);
    clock.advance(3_000);
    assert.equal(onTimeout.length, 1);
    assert.equal(clock.waiting, 0);
  });
});
