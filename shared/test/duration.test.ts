import assert from "node:assert/strict";
import { durationInMillis, durationInNanos, humanDuration } from "../src/time/duration.ts";

describe("durations", () => {
  it("are read in Go's units, and in days", () => {
    const texts = ["0", "0s", "7ns", "2us", "2µs", "2μs", "1.5ms", ".5s", "1.s", "1m30s", "30s1m", "7d12h"];
    assert.deepEqual(
      texts.map(durationInNanos),
      [0, 0, 7, 2e3, 2e3, 2e3, 1.5e6, 5e8, 1e9, 9e10, 9e10, 648e12],
    );
    assert.deepEqual(["1ns", "1.1s", "11111d"].map(durationInMillis), [1, 1_100, 959_990_400_000]);
  });

  it("reject malformed text", () => {
    const texts = ["", "5", "s", "-1s", "1s ", " 1s", "1 s", "1y", "1h5", "1..5s", "1constructor"];
    for (const text of [...texts, `${"9".repeat(400)}h`])
      assert.equal(durationInNanos(text), undefined, text);
  });

  it("are shown as docker shows them", () => {
    const seconds = [-1, 1, 59, 61, 3_599, 3_700, 90_000, 3 * 86_400, 20 * 86_400, 800 * 86_400];
    assert.equal(
      seconds.map((each) => humanDuration(each * 1000)).join(", "),
      "Less than a second, 1 second, 59 seconds, About a minute, 59 minutes, About an hour, 25 hours, 3 days, 2 weeks, 2 years",
    );
  });
});
