import assert from "node:assert/strict";
import { pauseAfter } from "../../src/dispatcher/pause.ts";

/** The messages that a node gets in a minute with so many changes of an endpoint table each second, and the longest wait. */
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
  it("holds nothing up in a small cluster", () => {
    assert.deepEqual(inAMinute(10, 50), { messages: 3_000, longest: 3 });
  });

  it("is short for single changes on fifty nodes", () => {
    assert.deepEqual(inAMinute(50, 2), { messages: 120, longest: 160 });
  });

  it("leaves each of fifty busy nodes about two messages a second, however many changes there are", () => {
    for (const rate of [20, 200, 2_000]) {
      const { messages, longest } = inAMinute(50, rate);
      assert.ok(messages <= 125 && longest <= 500, `${rate}/s: ${messages} messages, ${longest} ms`);
    }
  });
});
