import assert from "node:assert/strict";
import { crc32 } from "node:zlib";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { PageSize } from "../../src/dispatcher/page-size.ts";
import { SecretTracker } from "../../src/dispatcher/secrets.ts";
import { isLive, Store } from "../../src/state/store/mod.ts";
import {
  aNode,
  aReference,
  aSecret,
  aService,
  aServiceSpec,
  aTaskSpec,
  putNode,
  putSecret,
  putService,
} from "../support/specs.ts";

const RUNNING = TaskState.TASK_STATE_RUNNING;

class World {
  readonly store = new Store();
  readonly page = new PageSize();
  #index = 0;

  apply(...actions: Action[]): void {
    assert.deepEqual(this.store.apply({ time: 0, actions }, ++this.#index).refusals, []);
  }

  /** Creates a service with these secrets and one task on each node. */
  service(id: string, secrets: string[], ...nodes: string[]): void {
    const task = aTaskSpec({ container: { image: id, secrets: secrets.map((name) => aReference(name)) } });
    const tasks = nodes.map((nodeId, slot) => ({
      id: `${id}-${nodeId}`,
      slot,
      nodeId,
      desiredState: RUNNING,
    }));
    this.apply(putService(aService(id, aServiceSpec(id, nodes.length, { task }))), {
      kind: { $case: "createTasks", value: { serviceId: id, tasks, cause: undefined } },
    });
  }

  next(tracker: SecretTracker, node: string) {
    const view = this.store.view();
    const live = view.recordsOnNode(node).filter(isLive);
    const { setData, removeData } = tracker.next(new Set(live.map(({ spec }) => spec)), view, this.page);
    return {
      set: setData.map(({ key, data }) => `${key!.id}${key!.revision}=${data}`),
      remove: removeData.map(({ id, revision }) => `${id}${revision}`),
    };
  }
}

describe("secrets and configs sent to nodes", () => {
  let world: World;
  beforeEach(() => {
    world = new World();
    world.apply(putNode(aNode("n1")), putNode(aNode("n2")));
    for (const id of ["a", "b"]) world.apply(putSecret(aSecret(id, id, `value-${id}`)));
  });

  it("are those that their live tasks use: sent once, removed with the last task", () => {
    const [one, two] = [new SecretTracker(), new SecretTracker()];
    world.service("s", ["a"], "n1");
    world.service("t", ["a", "b"], "n1");
    assert.deepEqual(world.next(one, "n1"), { set: ["a1=value-a", "b1=value-b"], remove: [] });
    assert.deepEqual(world.next(two, "n2"), { set: [], remove: [] });
    assert.deepEqual(world.next(one, "n1"), { set: [], remove: [] });
    const stop = (taskId: string): Action => ({
      kind: {
        $case: "setDesiredState",
        value: { taskIds: [taskId], state: TaskState.TASK_STATE_SHUTDOWN, cause: undefined },
      },
    });
    world.apply(stop("t-n1"));
    assert.deepEqual(world.next(one, "n1"), { set: [], remove: ["b1"] });
    world.apply(stop("s-n1"));
    assert.deepEqual(world.next(one, "n1"), { set: [], remove: ["a1"] });
  });

  it("have the revision that the task is pinned to", () => {
    const tracker = new SecretTracker();
    world.service("s", ["a"], "n1");
    world.next(tracker, "n1");
    const add = { number: 2, data: Buffer.from("new"), createdAt: 0 };
    const value = { id: "a", revision: 2, add, forget: [], rotation: undefined, ifVersion: 0 };
    world.apply({ kind: { $case: "setRevision", value } });
    assert.deepEqual(world.next(tracker, "n1"), { set: [], remove: [] }, "the task is of the spec before");
    const task = { id: "later", slot: 2, nodeId: "n1", desiredState: RUNNING };
    world.apply({
      kind: { $case: "createTasks", value: { serviceId: "s", tasks: [task], cause: undefined } },
    });
    assert.deepEqual(world.next(tracker, "n1"), { set: ["a2=new"], remove: [] });
  });

  it("are split into messages that the link carries in half a second, with small values first", () => {
    const tracker = new SecretTracker();
    const names = Array.from({ length: 20 }, (_, i) => `big${i}`);
    for (const name of names) world.apply(putSecret(aSecret(name, name, "x".repeat(450_000))));
    world.service("s", names, "n1");
    const countAfter = (ms: number) => {
      world.page.acknowledged(ms);
      return world.next(tracker, "n1").set.length;
    };
    assert.deepEqual([0, 900, 900].map(countAfter), [1, 1, 1]);
    world.service("t", ["a"], "n1");
    assert.deepEqual(world.next(tracker, "n1").set[0], "a1=value-a");
    assert.deepEqual([900, 10, 10, 10].map(countAfter), [1, 9, 6, 0]);
  });

  it("are not sent again in a new session, unless the node's value differs", () => {
    const tracker = new SecretTracker();
    world.service("s", ["a", "b"], "n1");
    const held = (id: string, value: string) => ({ key: { id, revision: 1 }, crc32: crc32(value) });
    tracker.setHeld([held("a", "value-a"), held("b", "before a restore"), held("unused", "")]);
    const view = world.store.view();
    const { keepData, setData } = tracker.next(
      view.recordsOnNode("n1").map(({ spec }) => spec),
      view,
      world.page,
    );
    assert.deepEqual([keepData.map(({ id }) => id), setData.map(({ key }) => key?.id)], [["a"], ["b"]]);
  });
});
