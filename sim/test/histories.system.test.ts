import assert from "node:assert/strict";
import { EXPECTED_FAILURES, REGRESSIONS } from "./histories/examples.ts";
import { generateHistory } from "./histories/generator/generate.ts";
import { formatHistory, parseHistory } from "./histories/history.ts";
import { runHistory } from "./histories/run.ts";
import { shrink } from "./histories/shrink.ts";

describe("histories", function () {
  this.timeout(120_000);

  it("have the same trace when they are printed and replayed", async () => {
    const history = generateHistory(4);
    const first = await runHistory(history);
    const replayed = await runHistory(parseHistory(formatHistory(history)));
    assert.ok(first.trace.length > 100);
    assert.deepEqual(replayed.trace, first.trace);
  });

  it("shrink to the steps and options that fail a check", async () => {
    const text = `cluster: managers=1 workers=1
      alice: creel node update --label-add=zone=a node1
      bob: dance --twice
      alice: creel node ls`;
    const shrunk = await shrink(parseHistory(text), "simulation");
    assert.equal(formatHistory(shrunk), "cluster: managers=1 workers=0\nalice: dance");
  });

  for (const { check, file, text } of EXPECTED_FAILURES)
    it(`${file} is expected to fail`, async () => {
      const { violations } = await runHistory(parseHistory(text));
      assert.ok(
        violations.some((each) => each.check === check),
        "it passes: move it to sim/test/histories/regressions, and see whether docs/guarantees.md gains a guarantee",
      );
    });

  for (const { file, text } of REGRESSIONS)
    it(`${file} passes`, async () => {
      const { violations } = await runHistory(parseHistory(text));
      const unexpected = violations.filter(
        ({ check }) => !EXPECTED_FAILURES.some((each) => each.check === check),
      );
      assert.deepEqual(unexpected, []);
    });
});
