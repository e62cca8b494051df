import assert from "node:assert/strict";
import { type ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { replicaStatusOf } from "../../src/diagnostics/causes/replicas.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const MODES: NonNullable<ServiceSpec["mode"]>[] = [
  { $case: "replicated", value: { replicas: 1 } },
  { $case: "global", value: {} },
  { $case: "replicatedJob", value: { totalCompletions: 1, maxConcurrent: 1 } },
];

function reboot(sim: Sim): void {
  const task = sim.live("db")[0]!.toTask();
  const updates = [{ taskId: task.id, status: { ...task.status!, state: TaskState.TASK_STATE_SHUTDOWN } }];
  sim.apply({ kind: { $case: "statusBatch", value: { nodeId: "n1", updates } } });
  sim.run(4_000);
  assert.equal(sim.live("db").length, 1, "it is back without the restart delay");
}

describe("a task stopped by its machine's shutdown", () => {
  for (const mode of MODES)
    it(`neither uses up nor resets max_attempts in the mode ${mode.$case}`, () => {
      const sim = new Sim();
      sim.nodes("n1");
      const task = aTaskSpec({ restart: { condition: "on-failure", maxAttempts: 2 } });
      const service = sim.service("db", aServiceSpec("db", 1, { mode, task }));
      sim.onApply = (view) => assert.equal(replicaStatusOf(view, service, sim.now).completed, 0);
      sim.run(20_000);
      for (const running of [1, 1, 0]) {
        for (let i = 0; i < 8; i++) reboot(sim);
        sim.fail(sim.live("db")[0]!.id);
        sim.run(20_000);
        assert.equal(sim.live("db").length, running);
      }
    });
});
