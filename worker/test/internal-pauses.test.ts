import assert from "node:assert/strict";
import { setImmediate as tick } from "node:timers/promises";
import { CreelError } from "@creel/shared";
import { retryingAfterInternalPause, withInternalPause } from "../src/engine/internal-pauses.ts";

describe("a command in a paused container", () => {
  let isPaused: boolean;
  const exec = retryingAfterInternalPause(async (ticks: number) => {
    const isRefused = isPaused;
    for (let i = 0; i < ticks; i++) await tick();
    if (isRefused)
      throw new CreelError("conflict", {
        message: "Container db is paused, unpause the container before exec",
      });
    return "ran";
  });

  it("waits for an internal pause, even if that ends before the rejection arrives", async () => {
    isPaused = true;
    const pause = withInternalPause(async () => {
      await tick();
      isPaused = false;
    });
    assert.deepEqual(await Promise.all([exec(0), exec(3), pause]), ["ran", "ran", undefined]);
  });

  it("is rejected during a user's pause", async () => {
    isPaused = true;
    await assert.rejects(exec(0), /is paused/);
    await assert.rejects(Promise.all([withInternalPause(tick), exec(0)]), /is paused/);
  });
});
