import assert from "node:assert/strict";
import { systemClock } from "@creel/shared";
import { LinearizableReads } from "../src/linearizable-reads.ts";

describe("a linearizable read", () => {
  for (const awaited of ["the leader", "its own log"])
    it(`waits longer for ${awaited} if disks turn out to be slow meanwhile`, async () => {
      let [now, timeoutMs] = [0, 5_000];
      const after = (ms: number, run: () => void) =>
        systemClock.after(0, () => {
          now += ms;
          run();
        });
      const reads = new LinearizableReads({
        clock: { ...systemClock, monotonic: () => now, after },
        sendReadIndex() {},
        nextId: () => 1,
        whenApplied() {},
        leader: () => 2,
        retryMs: 1_000,
        timeoutMs: () => timeoutMs,
      });
      const read = reads.read();
      if (awaited === "its own log") reads.onReadIndex(1, 7);
      timeoutMs = 20_000;
      await assert.rejects(read, /did not respond within 20000 ms/);
      assert.equal(now, 20_000);
    });
});
