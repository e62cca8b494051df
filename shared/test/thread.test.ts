import assert from "node:assert/strict";
import { JobThread } from "../src/async/thread.ts";
import type { jobs } from "./support/thread-jobs.ts";

describe("a job in a worker thread", () => {
  const threadWith = (maxCpuMs: number) =>
    new JobThread<typeof jobs>("support/thread-jobs", import.meta.url, maxCpuMs);
  const [strict, patient] = [threadWith(300), threadWith(600_000)];

  it("succeeds however long it waits for the CPU", async () => {
    assert.equal(await strict.run("it", "stall", 1_000), "timed-out");
  });

  it("is stopped at its CPU limit, and the next one runs", async () => {
    const [endless, next] = [strict.run("it", "backtrack"), strict.run("it", "stall", 0)];
    await assert.rejects(endless, /it is too complex/);
    assert.equal(await next, "timed-out");
  });

  for (const [limit, job] of [
    ["stack", "recurse"],
    ["result", "repeat"],
    ["heap", "hoard"],
  ] as const)
    it(`is rejected if its ${limit} is too large`, () =>
      assert.rejects(patient.run("it", job), /it is too complex/));

  it("propagates its error", () =>
    assert.rejects(patient.run("it", "fail"), { code: "invalid_parameter", message: "wrong", line: 3 }));
});
