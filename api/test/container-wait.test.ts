import assert from "node:assert/strict";
import { CreelError, systemClock } from "@creel/shared";
import type { ApiContext } from "../src/context.ts";
import { waitForExit } from "../src/handlers/container-wait.ts";

describe("waiting for a container while the engine restarts", () => {
  async function exitCodeAfter(inspect: () => Promise<unknown>): Promise<number | undefined> {
    async function* wait() {
      yield {};
      throw new CreelError("engine_unavailable", { socket: "engine.sock" });
    }
    const context = {
      engine: { containers: { wait, inspect } },
      clock: systemClock,
    } as unknown as ApiContext;
    return (await waitForExit(context, "job", "next-exit", new AbortController().signal, () => {}))?.exitCode;
  }

  it("returns the exit code of one that has exited meanwhile", async () => {
    const state = { status: "exited", exitCode: 0, finishedNanos: `${Date.now() + 60_000}000000` };
    assert.equal(await exitCodeAfter(async () => ({ state })), 0);
  });

  it("does not report success for one that was removed meanwhile", async () => {
    const gone = new CreelError("no_such_container", { id: "job" });
    assert.equal(await exitCodeAfter(() => Promise.reject(gone)), 255);
  });
});
