import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Clock, systemClock } from "@creel/shared";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { removeTreeSync } from "@creel/shared/remove-tree";
import type { StepContext } from "../src/volumes/environment.ts";
import { whilePaused } from "../src/volumes/pause.ts";
import { waitUntilReady } from "../src/volumes/restore-test.ts";

describe("the time limits of volume operations", () => {
  let dir: string;
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-pause-"));
  });
  after(() => removeTreeSync(dir));

  function contextWith(clock: Clock, signal: AbortSignal): StepContext {
    const container = Container.fromPartial({
      id: "db",
      spec: { mounts: [{ type: "volume", source: "data" }] },
      state: { status: "running", health: "starting" },
    });
    const containers = {
      list: async () => ({ containers: [container] }),
      inspect: async () => container,
      pauseFor: async () => Object.assign(container.state, { status: "paused" }),
      unpause: async () => Object.assign(container.state, { status: "running" }),
    };
    return { engine: { containers }, dir, clock, signal } as unknown as StepContext;
  }

  it("ignore a step of the wall clock during a pause", async () => {
    const time = { wall: 0, monotonic: 0 };
    const clock = { ...systemClock, now: () => time.wall, monotonic: () => time.monotonic };
    const context = contextWith(clock, new AbortController().signal);
    const result = await whilePaused(context, [{ name: "data", mountpoint: dir }], 1_000, async () => {
      time.wall += 3_600_000;
      time.monotonic += 200;
    });
    assert.deepEqual(result, { paused: true, pausedFor: 200 });
  });

  it("do not delay the cancellation of a restore test", async () => {
    const context = contextWith(systemClock, AbortSignal.abort(new Error("cancelled")));
    await assert.rejects(waitUntilReady(context, "db", 100), /cancelled/);
  });
});
