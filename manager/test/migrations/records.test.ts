import assert from "node:assert/strict";
import { Snapshot } from "@creel/shared/gen/cluster/v1/actions.ts";
import { TaskError, TaskState, TaskStatus, UpdateStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Overlap, Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { RAFT_MIGRATIONS } from "@creel/shared/migrations/raft";
import type { TaskErrorCode } from "@creel/shared/verdict";
import { errorCodeOf } from "../../src/state/store/mod.ts";
import { encodeSnapshot, readSnapshot } from "../../src/state/store/snapshot.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec } from "../support/specs.ts";

const { TASK_STATE_FAILED: FAILED } = TaskState;

function clusterWithTask(): Sim {
  const sim = new Sim();
  sim.nodes("n1");
  sim.service("web", aServiceSpec("web", 1));
  sim.settle();
  return sim;
}

/** The tables from a snapshot of the cluster, after `edit` has given it an older form. */
function reopened(sim: Sim, edit: (snapshot: Snapshot) => void) {
  const snapshot = Snapshot.decode(encodeSnapshot(sim.view));
  edit(snapshot);
  return readSnapshot(Snapshot.encode(snapshot).finish()).tables;
}

const ERROR_TEXTS: [TaskErrorCode, Partial<TaskStatus>][] = [
  ["exited", { err: "task: non-zero exit (3)" }],
  ["out-of-memory", { err: "task: non-zero exit (137): out of memory" }],
  ["unhealthy", { err: "task: non-zero exit (143): unhealthy container: out of memory" }],
  ["unhealthy", { state: TaskState.TASK_STATE_RUNNING, err: "unhealthy container" }],
  ["unreachable", { state: TaskState.TASK_STATE_STARTING, err: "connection refused" }],
  ["hook-failed", { err: "task: non-zero exit (143): post_start failed: unhealthy" }],
  ["not-started", { message: "starting", err: "no such file: /unhealthy" }],
  ["container-gone", { err: "the task's container no longer exists" }],
  ["volume-in-use", { state: TaskState.TASK_STATE_READY, err: "volume data is in use" }],
  ["rejected", { state: TaskState.TASK_STATE_REJECTED, err: "No such image: unhealthy:1" }],
  ["internal", { err: "anything else" }],
  ["exited", { err: "task: non-zero exit (1): unhealthy container", errCode: TaskError.TASK_ERROR_EXITED }],
];

/** By the names of the migrations. */
const TESTS: Record<string, () => void> = {
  "task error codes"() {
    for (const [code, fields] of ERROR_TEXTS) {
      const sim = clusterWithTask();
      const [task] = sim.view.records();
      assert.ok(task);
      const status = TaskStatus.fromPartial({ state: FAILED, timestamp: 1, ...fields });
      const tables = reopened(sim, ({ taskSets }) => Object.assign(taskSets[0]!.tasks[0]!, { status }));
      assert.equal(errorCodeOf(tables.tasks.get(task.id)!), code, `in a snapshot: ${status.err}`);

      const updates = [{ taskId: task.id, status }];
      const report = () => {
        sim.apply({ kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates } } });
        return sim.view.record(task.id)!;
      };
      const reported = report();
      assert.equal(errorCodeOf(reported), code, `in the log: ${status.err}`);
      assert.equal(report().version, reported.version, "a repeated status is no change");
    }
  },

  "failed tasks of updates"() {
    const sim = clusterWithTask();
    const message = "update paused due to failure or early termination of task t1";
    const status = UpdateStatus.fromPartial({ state: "paused", message });
    const tables = reopened(sim, ({ services }) => Object.assign(services[0]!, { updateStatus: status }));
    assert.equal(tables.services.get("web")?.updateStatus?.taskId, "t1");

    const stored = (status: UpdateStatus) => {
      sim.apply({ kind: { $case: "setUpdateStatus", value: { serviceId: "web", status } } });
      return sim.view.service("web")?.updateStatus?.taskId;
    };
    assert.equal(stored(status), "t1");
    assert.equal(stored({ ...status, taskId: "t2" }), "t2");
    assert.equal(stored({ ...status, message: "update in progress" }), undefined);
  },

  "phases of rollouts"() {
    const decoded = (fields: Partial<Rollout>) =>
      ROLLOUTS.decode(Rollout.encode(Rollout.fromPartial(fields)).finish());
    const { phase, plan } = decoded({ hasChecks: true, admitted: ["t1"], overlap: Overlap.OVERLAP_ALWAYS });
    assert.deepEqual(
      [phase, plan.startFirst, plan.needsClearance, plan.cleared],
      ["starting", true, true, ["t1"]],
    );
    assert.equal(decoded({ passed: true }).phase, "finishing");
    assert.equal(decoded({ passed: true, phase: "keeping" }).phase, "keeping");
  },
};

describe("the migrations of Raft's records", () => {
  for (const { name, until } of RAFT_MIGRATIONS)
    it(`convert the ${name} of ${until}`, TESTS[name] ?? (() => assert.fail("it has no test")));
});
