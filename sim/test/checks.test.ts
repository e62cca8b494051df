// The simulation's checks must detect violations.
import assert from "node:assert/strict";
import { Entry, type NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { AcknowledgedChanges } from "../src/checks/acknowledged-changes.ts";
import { SlotChecker } from "../src/checks/slot-checker.ts";
import { LogChecker } from "../src/log-checker.ts";
import type { Machine } from "../src/machine.ts";
import { VirtualTime } from "../src/time.ts";
import { Trace } from "../src/trace.ts";

function setUp() {
  const failures: string[] = [];
  const fail = (reason: string) => failures.push(reason);
  return { failures, fail, log: new LogChecker(new Trace(new VirtualTime()), fail) };
}

function entry(serviceId: string): Uint8Array {
  const service = Service.fromPartial({ id: serviceId });
  return Entry.encode({
    time: 1,
    actions: [{ kind: { $case: "putService", value: { service, ifVersion: 0 } } }],
  } as Entry).finish();
}

function tasks(...ids: string[]): Uint8Array {
  const made = ids.map((id) => ({ id, slot: 1, nodeId: "", desiredState: 512 }) as NewTask);
  const kind = { $case: "createTasks" as const, value: { serviceId: "s", tasks: made, cause: undefined } };
  return Entry.encode({ time: 1, actions: [{ kind }] }).finish();
}

function machine(name: string, running: string[], connected = true): Machine {
  return { name, connected, engine: { running: () => running, unresponsive: false } } as unknown as Machine;
}

describe("the checks", () => {
  it("detect two leaders in one term", () => {
    const { failures, log } = setUp();
    log.role("node1", 3, "leader");
    log.role("node1", 3, "leader");
    log.role("node2", 4, "leader");
    assert.deepEqual(failures, []);
    log.role("node2", 3, "leader");
    assert.match(failures[0]!, /node2 leads in term 3, but node1 was its leader/);
  });

  it("detect different entries at the same index", () => {
    const { failures, log } = setUp();
    log.entry("node1", 5, 2, entry("a"));
    log.entry("node2", 5, 2, entry("a"));
    assert.deepEqual(failures, []);
    log.entry("node3", 5, 2, entry("b"));
    assert.match(failures[0]!, /entry 5 differs: term 2 on node1/);
  });

  it("detect a lost acknowledged change", () => {
    const { failures, fail, log } = setUp();
    const acknowledged = new AcknowledgedChanges(log, fail);
    const request = { kind: { $case: "createService" as const, value: { spec: undefined } } };
    log.entry("node1", 5, 2, entry("a"));
    acknowledged.onReply(request, { id: "a", index: 5, warnings: [], moves: [] });
    assert.deepEqual(failures, []);
    acknowledged.onReply(request, { id: "b", index: 5, warnings: [], moves: [] });
    assert.match(failures[0]!, /createService of b was acknowledged at 5/);
    acknowledged.compare({ service: () => undefined } as never);
    assert.match(failures[1]!, /service a was acknowledged at 5, but does not exist/);
  });

  it("detect two running tasks in one slot, if both nodes are connected", () => {
    const { failures, fail, log } = setUp();
    log.entry("node1", 5, 2, tasks("t1", "t2"));
    const slots = new SlotChecker(log, fail);
    const both = [machine("node1", ["t1"]), machine("node2", ["t2"])];
    const apart = [machine("node1", ["t1"]), machine("node2", ["t2"], false)];
    for (let now = -100_000; now < 0; now += 1_000) slots.check(apart, true, now);
    for (let now = 0; now <= 30_000; now += 1_000) slots.check(both, true, now);
    assert.deepEqual(failures, []);
    slots.check(both, true, 31_000);
    assert.match(failures[0]!, /slot s\/1 has had two running tasks for 31 s: t1 on node1, t2 on node2/);
  });

  it("allow them two more minutes while a third node is disconnected", () => {
    const { failures, fail, log } = setUp();
    log.entry("node1", 5, 2, tasks("t1", "t2"));
    const slots = new SlotChecker(log, fail);
    const machines = [machine("node1", ["t1"]), machine("node2", ["t2"]), machine("node3", [], false)];
    for (let now = 0; now <= 151_000; now += 1_000) slots.check(machines, true, now);
    assert.match(failures[0]!, /for 151 s/);
  });
});
