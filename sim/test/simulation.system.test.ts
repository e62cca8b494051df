import assert from "node:assert/strict";
import { simulate } from "../src/run.ts";
import { scenarios } from "../src/scenarios/mod.ts";

describe("a simulation", () => {
  it("has the same trace for the same seed, and another one for another seed", async () => {
    const [first, repeated, other] = [await simulate(5, 1), await simulate(5, 1), await simulate(6, 1)];
    assert.equal(first.failure, undefined);
    assert.ok(first.entries > 50 && first.acknowledged > 0, `${first.entries} entries`);
    assert.deepEqual(repeated.trace, first.trace);
    assert.equal(repeated.digest, first.digest);
    assert.notEqual(other.digest, first.digest);
  });
});

describe("scenarios", () => {
  for (const { name, run } of scenarios) {
    it(name, async () => {
      const world = await run();
      assert.equal(world.failure, undefined, world.trace.lines.slice(-40).join("\n"));
    });
  }
});
