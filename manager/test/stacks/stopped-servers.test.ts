import assert from "node:assert/strict";
import { RestartPolicy, TaskState, TaskStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Cluster, service } from "./cluster.ts";

describe("up without a change, after an exit with 0 under restart: on-failure,", () => {
  for (const [title, ranMs, running] of [
    ["starts a database again", 120_000, 1],
    ["does not repeat a short command", 0, 0],
  ] as const)
    it(title, () => {
      const sim = new Cluster();
      const db = service("db", "db:1");
      db.spec.task.restart = RestartPolicy.fromPartial({ condition: "on-failure" });
      const stack = [db, service("web", "web:1", { after: { db: "started" } })];
      sim.up(stack, { probation: 0 });
      sim.run(ranMs);
      const { id, nodeId } = sim.running("db")[0]!;
      const updates = [
        { taskId: id, status: TaskStatus.fromPartial({ state: TaskState.TASK_STATE_COMPLETE }) },
      ];
      sim.apply({ kind: { $case: "statusBatch", value: { nodeId, updates } } });
      sim.run(30_000);
      assert.equal(sim.running("db").length, 0);
      sim.up(stack);
      assert.deepEqual([sim.last.state, sim.running("db").length], ["completed", running]);
    });
});
