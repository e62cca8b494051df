import assert from "node:assert/strict";
import { DrainingTasks } from "../../src/dispatcher/draining.ts";
import type { Endpoints } from "../../src/dispatcher/endpoints.ts";
import type { TaskRecord } from "../../src/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";

describe("dispatcher/draining", () => {
  const task = { id: "t", nodeId: "n", taskNetworks: [{ networkId: "app" }] } as unknown as TaskRecord;
  const endpoints = { table: () => ({ version: 7 }) } as unknown as Endpoints;
  const node = (applied: number, open = true) => ({
    open,
    tracker: { nodeId: `at-${applied}`, hasApplied: (_: string, version: number) => applied >= version },
  });

  it("a task waits until all connected nodes have removed its endpoint", () => {
    const draining = new DrainingTasks(new HandClock(), () => {});
    draining.add([task], endpoints, 2);
    assert.deepEqual(draining.release([node(7), node(6)]), []);
    assert.deepEqual(draining.release([node(8), node(7), node(0, false)]), [task]);
    assert.deepEqual(draining.release([node(8)]), []);
    draining.clear();
  });

  it("the next user of its volume on that node is held back with it", () => {
    const using = (id: string, source: string, nodeId = "n") =>
      ({ ...task, id, nodeId, spec: { container: { mounts: [{ type: "volume", source }] } } }) as TaskRecord;
    const [old, next] = [using("old", "data"), using("next", "data")];
    const draining = new DrainingTasks(new HandClock(), () => {});
    draining.add([old], endpoints, 1);
    const held = [next, using("a", "other"), using("b", "data", "m")].map((each) =>
      draining.holdSuccessor(each),
    );
    assert.deepEqual(held, [true, false, false]);
    assert.deepEqual(draining.release([node(6)]), []);
    assert.deepEqual(draining.release([node(7)]), [old, next]);
    draining.clear();
  });

  for (const [nodes, ms] of [
    [3, 2_000],
    [50, 10_000],
    [500, 10_000],
  ] as const)
    it(`it waits for at most ${ms} ms for ${nodes} nodes`, () => {
      const clock = new HandClock();
      let released: TaskRecord[] = [];
      const late: string[] = [];
      const draining = new DrainingTasks(clock, () => {
        released = draining.release([node(6), node(7)], (ids) => late.push(...ids));
      });
      draining.add([task], endpoints, nodes);
      clock.advance(ms - 100);
      assert.deepEqual(released, []);
      clock.advance(200);
      assert.deepEqual([released, late], [[task], ["at-6"]]);
    });
});
