import assert from "node:assert/strict";
import {
  NodeState,
  ServiceSpec,
  TaskError,
  TaskState,
  type TaskStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { verdictOfTasks } from "../../src/diagnostics/causes/task-verdict.ts";
import { type Expectation, verdictOf } from "../../src/diagnostics/causes/verdict.ts";
import { serviceVerdicts } from "../../src/diagnostics/status/verdicts.ts";
import { errorCodeOf, isLive, type TaskRecord } from "../../src/state/store/mod.ts";
import { Cluster } from "../status/support.ts";

type Spec = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;
const { TASK_STATE_FAILED: FAILED, TASK_STATE_STARTING: STARTING } = TaskState;

class Web extends Cluster {
  since = this.now;

  constructor() {
    super();
    this.broken.set("broken", STARTING);
  }

  deploy(image: string, replicas: number, more: Spec = {}): void {
    const task = { container: { image }, ...more.task };
    const mode = { $case: "replicated", value: { replicas } } as const;
    this.service("web", ServiceSpec.fromPartial({ name: "web", mode, ...more, task }));
    this.since = this.now;
  }

  /** "STATE CODE" */
  judged(more: Partial<Expectation> = {}): string {
    const expected = { since: this.since, timeoutMs: 0, ...more };
    const { state, cause } = verdictOf(this.view, this.view.service("web")!, this.now, expected);
    return `${state} ${cause?.code ?? ""}`.trim();
  }

  judgedTasks(tasks = this.view.recordsOfService("web")) {
    return verdictOfTasks(this.view, this.view.service("web")!, this.now, {
      tasks,
      since: this.since,
      steadyMs: 1_000,
      maxFailures: 3,
    });
  }

  /** The verdict that a waiting client receives. */
  line() {
    const change = { since: this.since, timeoutMs: 0, isRollback: false };
    return serviceVerdicts(this.view, { serviceIds: ["web"], stack: "", change }, this.now)[0]!;
  }

  /** A new task whose node reports only this status. */
  reported(status: Partial<TaskStatus>): TaskRecord {
    this.deploy("web:1", 1);
    this.settle();
    const task = this.view.recordsOfService("web").find(isLive)!;
    this.dead.add(task.nodeId);
    const updates = [{ taskId: task.id, status: { ...task.toTask().status!, ...status } }];
    this.apply({ kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates } } });
    return this.view.record(task.id)!;
  }
}

describe("the error of a task", () => {
  it("is the code that its worker reports, whatever the text says", () => {
    const err = "task: non-zero exit (1): unhealthy container";
    const task = new Web().reported({ state: FAILED, err, errCode: TaskError.TASK_ERROR_EXITED });
    assert.equal(errorCodeOf(task), "exited");
  });
});

describe("the verdict on a service", () => {
  it("is converged once all tasks are stable and surplus tasks have stopped", () => {
    const web = new Web();
    web.deploy("web:1", 3);
    const seen = new Set([web.judged()]);
    for (let i = 0; i < 12; i++) {
      web.run(500);
      seen.add(web.judged());
    }
    assert.deepEqual(
      [...seen],
      ["converging preparing", "converging starting", "converging settling", "converged"],
    );
    web.deploy("web:1", 1);
    assert.match(web.judged(), /^converging/);
    assert.deepEqual([web.line().Ready, web.line().Desired], [1, 1]);
    web.settle();
    assert.equal(web.judged(), "converging stopping");
    web.run(2_000);
    assert.equal(web.line().State, "converged");
  });

  for (const state of [NodeState.NODE_STATE_DISCONNECTED, NodeState.NODE_STATE_UNKNOWN])
    for (const $case of ["replicated", "global"] as const)
      it(`waits while the node of a ${$case} task is not heard from (state ${state})`, () => {
        const web = new Web();
        web.deploy("web:1", 3, $case === "global" ? { mode: { $case, value: {} } } : {});
        web.run(20_000);
        const { nodeId } = web.view.recordsOfService("web")[0]!;
        const set = (state: NodeState) => {
          const status = { state, message: "", addr: "", since: web.now };
          const value = { nodeId, status, description: undefined, dataPathAddr: "" };
          web.apply({ kind: { $case: "setNodeStatus", value } });
        };
        set(state);
        // the time in which the tasks ran well does not count against the change
        assert.equal(web.judged({ timeoutMs: 10_000 }), "converging node-down");
        set(NodeState.NODE_STATE_READY);
        assert.equal(web.judged({ timeoutMs: 10_000 }), "converged");
      });

  it("never counts more tasks than replicas while old and new ones overlap", () => {
    const web = new Web();
    const update = { order: "start-first", parallelism: 1 };
    web.deploy("web:1", 1, { update });
    web.run(5_000);
    web.deploy("web:2", 1, { update });
    let mostRunning = 0;
    web.onApply = (view) => {
      const running = view
        .recordsOfService("web")
        .filter(({ state }) => state === TaskState.TASK_STATE_RUNNING);
      mostRunning = Math.max(mostRunning, running.length);
      assert.equal(web.line().Ready, 1);
    };
    web.run(15_000);
    assert.equal(mostRunning, 2);
    assert.equal(web.line().State, "converged");
  });

  it("waits for an unreachable task until the timeout, and reports what it listens on", () => {
    const web = new Web();
    web.reported({
      state: STARTING,
      err: "it listens on port 81",
      errCode: TaskError.TASK_ERROR_UNREACHABLE,
    });
    web.run(60_000);
    assert.equal(web.judged(), "converging unreachable");
    assert.match(web.line().Cause!.Text, /^web\.1 is not ready on \S+: it listens on port 81$/);
    assert.equal(web.status().Healthy, true);
    assert.equal(web.judged({ timeoutMs: 50_000 }), "timed-out unreachable");
    web.run(61_000);
    assert.match(web.status().Problems[0]!.Causes[0]!, /it listens on port 81/);
  });

  it("is stuck when no node suits a task or tasks keep failing; failures do not count as progress", () => {
    const [big, broken] = [new Web(), new Web()];
    big.deploy("web:1", 1, { task: { reservations: { memoryBytes: 2 ** 50 } } });
    big.run(4_000);
    assert.equal(big.judged(), "converging no-place");
    big.run(2_000);
    assert.equal(big.judged(), "stuck no-place");
    broken.deploy("broken", 1);
    broken.run(30_000);
    assert.match(broken.judged(), /^converging/);
    assert.match(broken.judged({ timeoutMs: 25_000 }), /^timed-out/);
    assert.equal(broken.judgedTasks().stuck?.code, "exited");
    broken.run(90_000);
    assert.equal(broken.judged(), "stuck exited");
  });

  it("names the task for which an update was paused or rolled back", () => {
    for (const [failureAction, state] of [
      ["pause", "paused"],
      ["rollback", "rolled-back"],
    ] as const) {
      const web = new Web();
      web.deploy("web:1", 2, { update: { failureAction } });
      web.run(5_000);
      // the delay keeps the second replica up, without which the update would roll back in any case
      web.deploy("broken", 2, { update: { failureAction, parallelism: 1, delay: 10_000 } });
      const states = new Set<string>();
      web.onApply = () => states.add(web.judged({ failsWithRollback: "begun" }));
      web.run(30_000);
      assert.ok(states.has(`${state} exited`), [...states].join());
      assert.equal(web.line().State, state);
      if (state === "rolled-back") assert.equal(web.judged(), "converged");
    }
  });

  it("considers only the tasks that a change affects", () => {
    const web = new Web();
    web.deploy("web:1", 2);
    web.run(5_000);
    const [first, second] = web.live("web") as [TaskRecord, TaskRecord];
    web.fail(second.id);
    web.settle();
    assert.equal(web.judged(), "converging preparing");
    assert.equal(web.judgedTasks([first]).isReady, true);
  });
});
