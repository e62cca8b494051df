import assert from "node:assert/strict";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { StepExecutor } from "../../src/workflows/step-executor.ts";

function start() {
  const state = { step: "copy" };
  const attempts: (PromiseWithResolvers<void> & { step: string; signal: AbortSignal })[] = [];
  const timers: (() => void)[] = [];
  const attempt = (signal: AbortSignal): Promise<void> => {
    const result = Promise.withResolvers<void>();
    attempts.push({ ...result, ...state, signal });
    return result.promise;
  };
  const executor = new StepExecutor(() => [{ id: "1", step: state.step, attempt }]);
  const context = {
    signal: new AbortController().signal,
    clock: { after: (_: number, run: () => void) => timers.push(run) && { cancel() {} } },
    logger: { warn() {} },
    wake: () => queueMicrotask(() => executor.reconcile(context)),
  } as unknown as ControllerContext;
  executor.reconcile(context);
  return { state, attempts, timers, executor, context };
}

const settle = (): Promise<unknown> => new Promise(setImmediate);

describe("the step executor", () => {
  it("aborts a step that is no longer due, and begins the next only when it has stopped", async () => {
    const { state, attempts, executor, context } = start();
    state.step = "clean up";
    executor.reconcile(context);
    await settle();
    assert.deepEqual(
      attempts.map(({ signal }) => signal.aborted),
      [true],
    );
    assert.ok(executor.isBusy("1"));
    attempts[0]?.reject(new Error("aborted"));
    await settle();
    assert.deepEqual(
      attempts.map(({ step }) => step),
      ["copy", "clean up"],
    );
  });

  it("retries a failed step after a delay, during which it is not busy", async () => {
    const { attempts, timers, executor } = start();
    attempts[0]?.reject(new Error("no connection"));
    await settle();
    assert.deepEqual([attempts.length, executor.isBusy("1")], [1, false]);
    timers[0]?.();
    await settle();
    assert.deepEqual([attempts.length, executor.isBusy("1")], [2, true]);
  });
});
