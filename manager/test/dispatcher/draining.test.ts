import assert from "node:assert/strict";
import { NodeState, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DrainingTasks } from "../../src/dispatcher/draining.ts";
import type { Endpoints } from "../../src/dispatcher/endpoints.ts";
import type { StoreView, TaskRecord } from "../../src/state/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";

describe("dispatcher/draining", () => {
  const task = {
    id: "t",
    nodeId: "n",
    slot: 1,
    spec: {},
    err: "",
    state: TaskState.TASK_STATE_RUNNING,
    desiredState: TaskState.TASK_STATE_SHUTDOWN,
    taskNetworks: [{ networkId: "app" }],
  } as unknown as TaskRecord;
  const endpoints = { table: () => ({ version: 7 }) } as unknown as Endpoints;
  const node = (applied: number, open = true, state: NodeState = NodeState.NODE_STATE_READY) => ({
    id: `at-${applied}`,
    status: { state, since: 0 },
    answersPings: false,
    open,
    applyingSince: undefined as number | undefined,
    tracker: { hasApplied: (_: string, version: number) => applied >= version },
  });
  const viewOf = (tasks: TaskRecord[], labels = {}) =>
    ({
      service: () => ({ spec: { labels } }),
      node: () => node(0),
      of: () => new Map(),
      records: () => tasks,
      recordsOfService: () => tasks,
    }) as unknown as StoreView;
  const release = (
    draining: DrainingTasks,
    nodes: ReturnType<typeof node>[],
    onLate?: (ids: string[]) => void,
  ) =>
    draining.release(
      {
        nodes: () => nodes,
        node: (id: string) => nodes.find((each) => each.id === id),
        of: () => new Map(nodes.map((each) => [each.id, each])),
      } as unknown as StoreView,
      new Map(nodes.map((each) => [each.id, each])),
      onLate,
    );
  const replacement = { ...task, id: "new", desiredState: TaskState.TASK_STATE_RUNNING } as TaskRecord;

  it("a replaced task waits for a disconnected node until that node is marked down", () => {
    const draining = new DrainingTasks(new HandClock(), () => {});
    draining.add([task], viewOf([task, replacement]), endpoints, 2);
    assert.deepEqual(release(draining, [node(7), node(0, false)]), []);
    assert.ok(draining.keepsRunning(task));
    assert.ok(!draining.keepsRunning({ ...task, desiredState: TaskState.TASK_STATE_REMOVE } as TaskRecord));
    assert.deepEqual(release(draining, [node(7), node(0, false, NodeState.NODE_STATE_DOWN)]), [task]);
    assert.ok(!draining.keepsRunning(task));
  });

  for (const [what, others, labels, seconds] of [
    ["a replaced task", [replacement], {}, 18],
    ["one of two replicas", [{ ...replacement, slot: 2 } as TaskRecord], {}, 18],
    ["the only task", [], {}, 0],
    ["a task behind its virtual IP", [replacement], { "traefik.swarm.lbswarm": "true" }, 0],
  ] as const)
    it(`${what} waits ${seconds} s for Traefik's next poll`, () => {
      const clock = new HandClock();
      const draining = new DrainingTasks(clock, () => {});
      draining.add([task], viewOf([task, ...others], { "traefik.enable": "true", ...labels }), endpoints, 2);
      while (release(draining, [node(7)]).length === 0 && clock.now() < 600_000) clock.advance(1000);
      assert.equal(clock.now() / 1000, seconds);
    });

  for (const [what, others, downFor, seconds] of [
    ["a replaced task", [replacement], 0, 120],
    ["a replaced task", [replacement], 80, 40],
    ["one of two replicas", [{ ...replacement, slot: 2 } as TaskRecord], 0, 50],
    ["the only task", [], 0, 0],
  ] as const)
    it(`${what} waits ${seconds} s for a running node that has been down for ${downFor} s`, () => {
      const clock = new HandClock();
      const draining = new DrainingTasks(clock, () => {});
      const lost = { ...node(6, false, NodeState.NODE_STATE_DOWN), answersPings: true };
      clock.advance(downFor * 1000);
      draining.add([task], viewOf([task, ...others]), endpoints, 2);
      while (release(draining, [node(7), lost]).length === 0 && clock.now() < 600_000) clock.advance(1000);
      assert.equal(clock.now() / 1000 - downFor, seconds);
    });

  const withVolume = { container: { mounts: [{ type: "volume", source: "data" }] } };
  for (const [what, leaving, others, seconds] of [
    ["a replaced task", task, [replacement], 30],
    ["one of two replicas", task, [{ ...replacement, slot: 2 }], 30],
    ["a task with a volume", { ...task, spec: withVolume }, [{ ...replacement, slot: 2 }], 10],
    ["the only task", task, [], 10],
  ] as [string, TaskRecord, TaskRecord[], number][])
    it(`a new leader holds ${what} until all nodes have connected, for up to ${seconds} s`, () => {
      const clock = new HandClock();
      const [waits, ends] = [0, 1].map(() => new DrainingTasks(clock, () => {})) as [
        DrainingTasks,
        DrainingTasks,
      ];
      for (const draining of [waits, ends]) draining.resume(viewOf([leaving, ...others]), endpoints);
      assert.deepEqual(release(ends, [node(7)]), [leaving]);
      clock.advance(seconds * 1000 - 100);
      assert.deepEqual(release(waits, [node(6, false)]), []);
      assert.equal(waits.desiredState(leaving, true), TaskState.TASK_STATE_RUNNING);
      assert.equal(waits.desiredState(leaving, false), TaskState.TASK_STATE_SHUTDOWN);
      clock.advance(200);
      assert.deepEqual(release(waits, [node(6, false)]), [leaving]);
    });

  for (const [what, nodeAt, seconds] of [
    [
      "is slow",
      (now: number) => ({ ...node(now < 80_000 ? 6 : 7), applyingSince: now - (now % 40_000) }),
      80,
    ],
    ["never catches up", (now: number) => ({ ...node(6), applyingSince: now }), 120],
    ["gets stuck", () => ({ ...node(6), applyingSince: 0 }), 60],
    ["has long been stuck", () => ({ ...node(6), applyingSince: -600_000 }), 30],
  ] as const)
    it(`a replaced task waits ${seconds} s for a connected node that ${what}`, () => {
      const clock = new HandClock();
      const releasedAt: number[] = [];
      const draining = new DrainingTasks(clock, () => {
        if (release(draining, [node(8), nodeAt(clock.now())]).length > 0) releasedAt.push(clock.now());
      });
      draining.add([task], viewOf([task, replacement]), endpoints, 2);
      clock.advance(600_000);
      assert.deepEqual([releasedAt, clock.waiting], [[seconds * 1000], 0]);
    });

  it("a task waits 15 s while another replica serves, but a member does not", () => {
    const clock = new HandClock();
    const member = { ...task, id: "member", spec: { members: {} } } as TaskRecord;
    const draining = new DrainingTasks(clock, () => {});
    draining.add([task, member], viewOf([task, { ...replacement, slot: 2 } as TaskRecord]), endpoints, 2);
    clock.advance(14_900);
    assert.deepEqual(release(draining, [node(6)]), [member]);
    clock.advance(200);
    assert.deepEqual(release(draining, [node(6)]), [task]);
  });

  it("a task waits until all connected nodes have removed its endpoint", () => {
    const draining = new DrainingTasks(new HandClock(), () => {});
    draining.add([task], viewOf([]), endpoints, 2);
    assert.deepEqual(release(draining, [node(7), node(6)]), []);
    assert.deepEqual(release(draining, [node(8), node(7), node(0, false)]), [task]);
    assert.deepEqual(release(draining, [node(8)]), []);
    draining.clear();
  });

  it("a node that reconnects is never told to run both a draining task and the next user of its volume", () => {
    const old = { ...task, spec: withVolume } as TaskRecord;
    const next = { ...replacement, spec: withVolume, state: TaskState.TASK_STATE_READY } as TaskRecord;
    const draining = new DrainingTasks(new HandClock(), () => {});
    const told = () => [draining.desiredState(old, true), draining.desiredState(next, false)];
    draining.resume(viewOf([old, next]), endpoints);
    assert.deepEqual(told(), [TaskState.TASK_STATE_RUNNING, TaskState.TASK_STATE_READY]);
    assert.deepEqual(release(draining, [node(7)]), [old, next]);
    assert.deepEqual(told(), [TaskState.TASK_STATE_SHUTDOWN, TaskState.TASK_STATE_RUNNING]);
  });

  it("the next user of its volume on that node is held back with it", () => {
    const using = (id: string, source: string, nodeId = "n") =>
      ({ ...task, id, nodeId, spec: { container: { mounts: [{ type: "volume", source }] } } }) as TaskRecord;
    const starting = (...of: Parameters<typeof using>) =>
      ({
        ...using(...of),
        state: TaskState.TASK_STATE_READY,
        desiredState: TaskState.TASK_STATE_RUNNING,
      }) as TaskRecord;
    const [old, next] = [using("old", "data"), starting("next", "data")];
    const draining = new DrainingTasks(new HandClock(), () => {});
    draining.add([old], viewOf([]), endpoints, 1);
    const held = [next, starting("a", "other"), starting("b", "data", "m")].map((each) =>
      draining.holdSuccessor(each),
    );
    assert.deepEqual(held, [true, false, false]);
    assert.deepEqual(release(draining, [node(6)]), []);
    assert.deepEqual(release(draining, [node(7)]), [old, next]);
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
        released = release(draining, [node(6), node(7)], (ids) => late.push(...ids));
      });
      draining.add([task], viewOf([]), endpoints, nodes);
      clock.advance(ms - 100);
      assert.deepEqual(released, []);
      clock.advance(200);
      assert.deepEqual([released, late], [[task], ["at-6"]]);
    });
});
