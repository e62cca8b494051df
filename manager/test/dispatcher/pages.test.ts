import assert from "node:assert/strict";
import { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RoutingEntry } from "@creel/shared/gen/cluster/v1/routes.ts";
import { AssignmentTracker } from "../../src/dispatcher/assignments.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { Store } from "../../src/state/store/mod.ts";
import { aNode, aService, aServiceSpec, aTaskSpec, putNode, putService } from "../support/specs.ts";

const LARGE = { text: "x".repeat(900_000) };
/** One large item, and a page of small ones. */
const MAX_BYTES = 1_500_000;

describe("assignments that are larger than a message", () => {
  let store: Store;
  let tracker: AssignmentTracker;
  let index = 0;
  const entries = new Map<string, RoutingEntry>();
  const routing = { entries, version: 0, apply: () => false };
  const apply = (...actions: Action[]) =>
    assert.deepEqual(store.apply({ time: 0, actions }, ++index).refusals, []);

  /** Creates a service whose tasks are assigned to the node, and returns their ids. */
  function service(id: string, { labels = {}, serviceLabels = {}, replicas = 1 } = {}): string[] {
    const task = aTaskSpec({ container: { image: id, labels } });
    const ids = Array.from({ length: replicas }, (_, slot) => `${id}.${slot}`);
    const tasks = ids.map((id, slot) => ({
      id,
      slot,
      nodeId: "n1",
      desiredState: TaskState.TASK_STATE_RUNNING,
    }));
    const assigned = ids.map((taskId) => ({ taskId, nodeId: "n1" }));
    apply(putService(aService(id, aServiceSpec(id, replicas, { task, labels: serviceLabels }))), {
      kind: { $case: "createTasks", value: { serviceId: id, tasks, cause: undefined } },
    });
    apply(
      Action.fromPartial({
        kind: { $case: "allocateTasks", value: { tasks: ids.map((taskId) => ({ taskId })) } },
      }),
    );
    apply(Action.fromPartial({ kind: { $case: "assignTasks", value: { tasks: assigned } } }));
    for (const id of ids) tracker.touch(id);
    return ids;
  }

  const next = () => tracker.next(store.view(), new Endpoints(), routing);
  function all(): Assignments[] {
    const messages: Assignments[] = [];
    for (let message = next(); message; message = next()) messages.push(message);
    return messages;
  }
  const largest = (messages: Assignments[]) =>
    Math.max(...messages.map((each) => Assignments.encode(each).finish().length));
  const sentIds = (messages: Assignments[]) =>
    messages.flatMap(({ setTasks }) => setTasks.map(({ id }) => id));

  beforeEach(() => {
    store = new Store();
    apply(putNode(aNode("n1")));
    entries.clear();
    routing.version = 0;
    tracker = new AssignmentTracker("n1");
  });

  it("send each task once, and name those that stay in the first message", () => {
    const ids = [
      ...Array.from({ length: 80 }, (_, i) => service(`job${i}`, { labels: LARGE })).flat(),
      ...service("labelled", { serviceLabels: LARGE, replicas: 5 }),
      ...service("many", { replicas: 2_000 }),
    ].sort();
    const messages = all();
    assert.ok(largest(messages) < MAX_BYTES);
    assert.deepEqual(sentIds(messages).sort(), ids);
    assert.deepEqual([...sentIds(messages.slice(0, 1)), ...messages[0]!.laterTasks].sort(), ids);
    assert.equal(messages.filter(({ full }) => full).length, 1);
  });

  it("send a large spec once for its replicas", () => {
    service("web", { labels: LARGE, replicas: 50 });
    assert.equal(all().length, 1);
  });

  it("let a small task overtake large ones, which still advance", () => {
    for (let i = 0; i < 5; i++) service(`job${i}`, { labels: LARGE });
    next();
    service("small");
    assert.deepEqual(sentIds([next()!]), ["small.0", "job1.0"]);
  });

  it("remove a task that was only announced", () => {
    service("first", { labels: LARGE });
    const taskIds = service("second", { labels: LARGE });
    assert.deepEqual(next()!.laterTasks, taskIds);
    apply({ kind: { $case: "removeTasks", value: { taskIds } } });
    tracker.touch(taskIds[0]!);
    assert.deepEqual(
      all().map(({ setTasks, removeTasks }) => [setTasks, removeTasks]),
      [[[], taskIds]],
    );
  });

  it("send 5,000 routes in pages, of which the last has the removals", () => {
    for (let i = 0; i < 5_000; i++)
      entries.set(
        `${i}`,
        RoutingEntry.fromPartial({ kind: { $case: "route", value: { path: "x".repeat(2_000) } } }),
      );
    const first = next()!;
    entries.delete("0");
    routing.version++;
    const pages = [first, ...all()];
    assert.ok(largest(pages) < MAX_BYTES);
    assert.equal(pages.flatMap(({ routing }) => Object.keys(routing!.set)).length, 5_000);
    assert.ok(pages.slice(0, -1).every(({ routingContinues }) => routingContinues));
    const { routingContinues, routing: last } = pages.at(-1)!;
    assert.deepEqual([routingContinues, last!.full, last!.remove], [undefined, true, ["0"]]);
  });
});
