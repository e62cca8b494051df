import assert from "node:assert/strict";
import { TaskError, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { EJECTED_TASKS } from "@creel/shared/kinds/site-failures";
import type { TaskRecord } from "../../src/state/store/mod.ts";
import { service } from "../stacks/cluster.ts";
import { ServiceCluster } from "../support/service-cluster.ts";

const web = (replicas: number, more = {}) => [
  service("web", "v1", { mode: { $case: "replicated", value: { replicas } }, ...more }),
];
const bySlot = (tasks: TaskRecord[]): TaskRecord[] => tasks.toSorted((a, b) => a.slot - b.slot);
const idsOf = (tasks: TaskRecord[]): string[] => bySlot(tasks).map(({ id }) => id);

function eject(sim: ServiceCluster, { id }: TaskRecord): void {
  sim.apply(write([EJECTED_TASKS.put({ id, meta: undefined, since: sim.now })]));
}

function failCheck(sim: ServiceCluster, task: TaskRecord): void {
  const failure = { err: "unhealthy container", errCode: TaskError.TASK_ERROR_UNHEALTHY };
  const status = { ...task.toTask().status, ...failure, timestamp: sim.now };
  sim.storeStatuses(task.nodeId, [{ taskId: task.id, status }]);
}

/** A stack of `creel up`, and its three replicas in order. */
function stack(more = {}): [ServiceCluster, TaskRecord, TaskRecord, TaskRecord] {
  const sim = new ServiceCluster();
  sim.up(web(3, more));
  const [first, second, third] = bySlot(sim.running("web"));
  return [sim, first!, second!, third!];
}

describe("a scale-down with failing replicas", () => {
  for (const [title, spoil] of Object.entries({ ejected: eject, unhealthy: failCheck }))
    it(`removes an ${title} one first, and then the highest numbers`, () => {
      const [sim, first, second] = stack();
      spoil(sim, first);
      sim.run(10_000);
      assert.equal(sim.view.record(first.id)?.desiredState, TaskState.TASK_STATE_RUNNING);
      sim.up(web(1));
      assert.deepEqual(idsOf(sim.running("web")), [second.id]);
    });

  it("removes an ejected one first outside a stack", () => {
    const sim = new ServiceCluster().create(2);
    const [first, second] = bySlot(sim.serving);
    eject(sim, first!);
    sim.scale(1);
    assert.deepEqual(sim.ids, [second!.id]);
  });

  it("keeps an ejected one, which serves if no other does, rather than an unhealthy one", () => {
    const [sim, first, second, third] = stack();
    failCheck(sim, first);
    eject(sim, second);
    sim.up(web(2));
    assert.deepEqual(idsOf(sim.running("web")), [second.id, third.id]);
  });

  it("keeps an unhealthy one that is in rotation rather than one that cannot start", () => {
    const [sim, first, second, third] = stack();
    for (const task of [second, third]) failCheck(sim, task);
    for (const node of ["a", "b", "c"]) sim.brokenNodes.set(node, TaskState.TASK_STATE_STARTING);
    sim.fail(first.id);
    sim.start(web(1));
    sim.run(10_000);
    assert.deepEqual(idsOf(sim.running("web")), [second.id]);
  });

  it("gives no replica another's volume, and the next scale-up returns to the free number", () => {
    const mounts = [{ type: "volume", source: "data-{{.Task.Slot}}", target: "/data" }];
    const data = { task: { container: { image: "v1", mounts } } };
    const [sim, first, second, third] = stack(data);
    eject(sim, first);
    sim.up(web(2, data));
    assert.deepEqual(idsOf(sim.running("web")), [second.id, third.id]);
    sim.up(web(3, data));
    const places = (tasks: TaskRecord[]) => bySlot(tasks).map(({ slot, nodeId }) => [slot, nodeId]);
    assert.deepEqual(places(sim.running("web")), places([first, second, third]));
  });
});
