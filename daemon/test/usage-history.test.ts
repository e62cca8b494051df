import assert from "node:assert/strict";
import { UsageHistory } from "../src/usage/history.ts";

describe("a node's history of usage", () => {
  const START = 1_800_000_000_000;
  const cpu = (history: UsageHistory, series: string[], step: number, count: number, seconds: number) =>
    history.read({ series, step, count }, START + seconds * 1000).columns.CPU?.values;

  it("has the mean of each step, the sum of several series, and gaps", () => {
    const history = new UsageHistory();
    history.add("a", START, START + 45_000, { CPU: 1 });
    history.add("a", START + 45_000, START + 60_000, { CPU: 5 });
    history.add("b", START + 50_000, START + 60_000, { CPU: 10 });
    assert.deepEqual(cpu(history, ["a"], 60, 2, 61), [Number.NaN, 2]);
    assert.deepEqual(cpu(history, ["a", "b"], 5, 5, 66), [1, 5, 15, 15, Number.NaN]);
  });

  it("drops old values and, at the series limit, only stale series", () => {
    const history = new UsageHistory();
    history.add("a", START, START + 60_000, { CPU: 1 });
    assert.ok(cpu(history, ["a"], 60, 360, 7 * 3600)!.every(Number.isNaN));
    assert.equal(cpu(history, ["a"], 60, 1e9, 60)!.length, 360);
    for (let i = 0; i < 200; i++) history.add(`s${i}`, START, START + 60_000, { CPU: 1 });
    assert.deepEqual([cpu(history, ["a"], 60, 1, 60), cpu(history, ["s199"], 60, 1, 60)], [[1], undefined]);
    history.add("late", START + 3_540_000, START + 3_600_000, { CPU: 1 });
    assert.deepEqual([cpu(history, ["a"], 60, 1, 60), cpu(history, ["late"], 60, 1, 3600)], [undefined, [1]]);
  });
});
