import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";

/** Runs a process that is watched with this limit, and does `action` after `ms`. Returns its exit code and signal. */
async function watched(
  limitMs: number,
  ms: number,
  action: string,
  env: object = { CREEL_WATCHDOG: "1" },
): Promise<unknown[]> {
  const script = `
    import { createLogger, systemClock as clock } from "@creel/shared";
    import { runWatchdog } from "../src/lifecycle/watchdog.ts";
    runWatchdog({ pidfile: "/dev/null", env: ${JSON.stringify(env)}, limitMs: () => ${limitMs}, clock, logger: createLogger("fatal") });
    setTimeout(() => { ${action} }, ${ms});`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", script], { cwd: import.meta.dirname });
  // the watchdog shares its standard error, so this also waits for the watchdog's exit
  return await once(child, "close");
}

describe("the watchdog of creeld", function () {
  this.timeout(120_000);

  it("kills a process whose event loop is blocked", async () => {
    const block = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000); process.exit(0)";
    assert.deepEqual(await watched(1_800, 200, block), [null, "SIGKILL"]);
  });

  it("kills a process whose exit hangs, long before its limit", async () => {
    const block = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000)";
    const exit = `process.on("exit", () => ${block}); process.exit(0)`;
    assert.deepEqual(await watched(120_000, 2_000, exit), [null, "SIGKILL"]);
  });

  it("kills nothing unless a service manager has enabled it", async () => {
    const block = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4_000); process.exit(0)";
    assert.deepEqual(await watched(600, 200, block, {}), [0, null]);
  });

  it("leaves a responsive process alone, and exits with it", async () => {
    assert.deepEqual(await watched(4_200, 5_000, "process.exit(0)"), [0, null]);
  });
});
