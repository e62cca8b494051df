import assert from "node:assert/strict";
import { once } from "node:events";
import { Worker } from "node:worker_threads";

describe("limitWork", function () {
  this.timeout(120_000);

  it("gives many endless inputs a few seconds in all, and still does quick work", async () => {
    // a thread of its own has a budget of its own
    const code = `import("${new URL("../src/limit-work.ts", import.meta.url)}").then(({ limitWork }) => {
      let refused = 0;
      for (let i = 0; i < 20; i++) try { limitWork("it", () => { for (;;); }); } catch { refused++; }
      const ms = { used: process.threadCpuUsage().user / 1000, passed: performance.now() - began };
      require("node:worker_threads").parentPort.postMessage({ refused, ms, quick: limitWork("it", () => 7) });
    }); const began = performance.now();`;
    const [{ refused, ms, quick }] = await once(new Worker(code, { eval: true }), "message");
    assert.deepEqual([refused, quick], [20, 7]);
    assert.ok(ms.used < 7_000 + ms.passed / 4, JSON.stringify(ms));
  });
});
