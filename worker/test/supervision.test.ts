import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { queryObjects } from "node:v8";
import { createLogger, systemClock } from "@creel/shared";
import { Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { EngineCalls } from "../src/tasks/engine-calls.ts";
import type { RunnerEnvironment } from "../src/tasks/environment.ts";
import { type Runner, Supervision } from "../src/tasks/supervision.ts";

describe("the supervision of a task", () => {
  it("retains no memory for the events of its container", async () => {
    const exit = Promise.withResolvers<object>();
    const engine = {
      waitContainer: () => exit.promise,
      inspectContainer: async () => ({ state: { status: "paused" } }),
    };
    const calls = new EngineCalls({
      clock: systemClock,
      logger: createLogger("fatal"),
      signal: new AbortController().signal,
    });
    let notify = (): void => {};
    const runner = {
      task: () => Task.fromPartial({}),
      isUnwanted: () => false,
      nextChange: () =>
        new Promise<void>((resolve) => {
          notify = resolve;
        }),
      changed: () => notify(),
    } as Runner;
    const outcome = new Supervision({ engine, calls } as unknown as RunnerEnvironment, "c1", runner).watch();
    const before = queryObjects(Promise, { format: "count" });
    for (let i = 0; i < 1_000; i++) {
      notify();
      await turn();
    }
    const retained = queryObjects(Promise, { format: "count" }) - before;
    assert.ok(retained < 500, `${retained} promises`);

    exit.resolve({ exitCode: 0, error: "" });
    assert.equal((await outcome).state, TaskState.TASK_STATE_COMPLETE);
  });
});
