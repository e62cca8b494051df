import assert from "node:assert/strict";
import { systemClock } from "@creel/shared";
import { Assignments, LastAssignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { pino } from "pino";
import { AssignedBalancers } from "../src/balancers.ts";
import { AssignmentRecorder, mayResume } from "../src/last-assignments.ts";

const desiredState = TaskState.TASK_STATE_RUNNING;

async function saved(
  isManager: boolean,
  ...all: Parameters<typeof Assignments.fromPartial>[0][]
): Promise<Buffer> {
  const written: Uint8Array[] = [];
  const storage = {
    read: async () => undefined,
    write: async (data: Uint8Array) => void written.push(data),
    mayHoldKeys: () => isManager,
  };
  const balancers = new AssignedBalancers();
  const recorder = new AssignmentRecorder({
    storage,
    balancers,
    clock: systemClock,
    logger: pino({ enabled: false }),
  });
  for (const assignments of all.map((each) => Assignments.fromPartial(each))) {
    balancers.complete(assignments);
    recorder.record(assignments, "engine");
  }
  await recorder.flush();
  return Buffer.concat(written);
}

describe("after a boot without a leader", () => {
  const mounting = (type: string, source: string, readOnly = false) => ({
    spec: { container: { mounts: [{ type, source, readOnly }] } },
  });
  const tasks: [string, Parameters<typeof Task.fromPartial>[0], boolean][] = [
    ["a stateless task", {}, true],
    ["a reader of a volume", mounting("volume", "data", true), true],
    ["a writer of a volume", mounting("volume", "data"), false],
    ["a writer of a folder", mounting("bind", "/srv/data"), false],
    ["a job", { jobIteration: 1 }, false],
    ["a singleton", { serviceLabels: { "creel.drain": "stop-first" } }, false],
    ["a task with a secret", { spec: { container: { secrets: [{ id: "s" }] } } }, false],
    ["a task that was to stop", { desiredState: TaskState.TASK_STATE_SHUTDOWN }, false],
  ];
  for (const [title, task, resumes] of tasks)
    it(`${title} ${resumes ? "resumes" : "waits"}`, () => {
      assert.equal(mayResume(Task.fromPartial({ desiredState, spec: { container: {} }, ...task })), resumes);
    });

  it("no node has secrets, and only a manager has keys", async () => {
    const assignments = Assignments.fromPartial({
      full: true,
      setData: [{ data: Buffer.from("VALUE") }],
      setNetworks: [{ network: { id: "n", encrypted: true } }],
      endpoints: [{ networkId: "n", setPeers: [{ presharedKey: Buffer.from("KEY") }] }],
      routing: {
        set: {
          c: { kind: { $case: "certificate", value: { key: "KEY" } } },
          r: { kind: { $case: "route", value: { users: [{ hash: "KEY" }] } } },
        },
      },
    });
    assert.equal(String(await saved(false, assignments)).match(/KEY|VALUE/g), null);
    assert.deepEqual(String(await saved(true, assignments)).match(/KEY|VALUE/g), ["KEY", "KEY", "KEY"]);
  });

  it("removed tasks are not resumed, and a service with a primary has no backends", async () => {
    const backends = [{ address: "10.0.0.2" }];
    const first = {
      full: true,
      setTasks: [
        { id: "a", desiredState },
        { id: "b", desiredState },
      ],
      specs: [{ container: {} }],
      specOf: [0, 0],
      setNetworks: [{ network: { id: "n" } }],
      endpoints: [
        {
          networkId: "n",
          set: [
            { id: "db", backends },
            { id: "web", backends },
          ],
        },
      ],
      primaries: { services: [{ serviceId: "db" }] },
    };
    const { taskIds, endpoints } = LastAssignments.decode(await saved(false, first, { removeTasks: ["a"] }));
    assert.deepEqual(taskIds, ["b"]);
    assert.deepEqual(
      endpoints[0]?.set.map((each) => each.backends.length),
      [0, 1],
    );
  });
});
