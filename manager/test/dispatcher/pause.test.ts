import assert from "node:assert/strict";
import { pauseAfter } from "../../src/dispatcher/pause.ts";

/** The messages per minute that a node receives at a given rate of endpoint table changes, and the longest delay. */
function inAMinute(nodes: number, rate: number) {
  let [messages, longest, sent] = [0, 0, 0];
  for (let now = 0; now < 60_000; messages++) {
    const made = Math.floor((now * rate) / 1000) + 1;
    const pause = pauseAfter(nodes, made - sent);
    [sent, longest] = [made, Math.max(longest, pause)];
    now = Math.max(now + pause, Math.ceil((made * 1000) / rate));
  }
  return { messages, longest };
}

describe("the dispatcher's pause", () => {
  it("adds no noticeable delay in a small cluster", () => {
    assert.deepEqual(inAMinute(10, 50), { messages: 3_000, longest: 3 });
  });

  it("is short for single changes on fifty nodes", () => {
    assert.deepEqual(inAMinute(50, 2), { messages: 120, longest: 160 });
  });

  it("limits each of fifty busy nodes to about two messages a second, at any rate of changes", () => {
    for (const rate of [20, 200, 2_000]) {
      const { messages, longest } = inAMinute(50, rate);
      assert.ok(messages <= 125 && longest <= 500, `${rate}/s: ${messages} messages, ${longest} ms`);
    }
  });
});
