import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { createLogger } from "@creel/shared";
import type { Controller, ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { ControllerRunner } from "../../src/orchestration/controllers/runner.ts";
import { FailureTracker } from "../../src/orchestration/loops/isolation.ts";
import { noChange } from "../../src/state/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";

function start(run: Controller["run"]) {
  const clock = new HandClock();
  const logger = createLogger("fatal");
  const failures = new FailureTracker(logger);
  const leadership = new AbortController();
  const context = { clock, logger, signal: leadership.signal } as unknown as ControllerContext;
  const runs: number[] = [];
  const controller: Controller = {
    concerns: (changes) => changes.cluster,
    run(context) {
      runs.push(clock.now());
      return run(context);
    },
  };
  const runner = new ControllerRunner({ name: "test", controller }, context, failures);
  const change = (cluster = true) => runner.changed({ ...noChange(1, clock.now()), cluster });
  async function pass(ms: number) {
    for (let left = ms; left > 0; left -= 100) {
      clock.advance(100);
      await setImmediate();
    }
  }
  return { clock, failures, leadership, runs, change, pass };
}

describe("a controller", () => {
  it("runs at startup, on relevant changes and at its requested time, until leadership ends", async () => {
    const { runs, change, pass, leadership } = start(async ({ clock }) => clock.now() + 1000);
    await pass(500);
    change(false);
    await pass(100);
    change();
    await pass(1100);
    leadership.abort();
    change();
    await pass(2000);
    assert.deepEqual(runs, [0, 600, 1600]);
  });

  it("never overlaps with itself, and misses no change during a run", async () => {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    const { runs, change, pass } = start(() => promise);
    await pass(100);
    change();
    change();
    await pass(500);
    assert.equal(runs.length, 1);
    resolve(undefined);
    await pass(500);
    assert.equal(runs.length, 2);
  });

  it("that throws is reported, and retried with backoff until it succeeds", async () => {
    let broken = true;
    const { runs, failures, change, pass } = start(async () => {
      if (broken) throw new Error("a bug");
      return undefined;
    });
    for (let i = 0; i < 30; i++) await pass(100).then(() => change());
    assert.deepEqual(failures.list(), [{ loop: "test", error: "a bug", since: 100 }]);
    assert.equal(runs.length, 4);
    broken = false;
    await pass(2000);
    assert.deepEqual(failures.list(), []);
  });
});
