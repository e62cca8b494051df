import { ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { checkJobRuns } from "../checks/job-runs.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

/** The managers have not heard of the start, so only the node's disk can know of it. */
export const powerCutAtAStart: Scenario = {
  name: "a job's task whose node loses power just after its start fails, and does not run again",
  async run() {
    const world = new World(1, { managers: 1, workers: 1 });
    await world.setUp();
    checkJobRuns(world);
    const worker = world.machines[1]!;
    worker.engine.onStart = () => {
      worker.engine.onStart = () => {};
      world.time.after(0, () => worker.powerOff());
      world.time.after(1_000, () => worker.start());
    };
    const spec = ServiceSpec.fromPartial({
      name: "invoices",
      task: {
        container: { image: "job:1" },
        restart: { condition: "none" },
        placement: { constraints: [`node.hostname==${worker.name}`] },
      },
      mode: { $case: "replicatedJob", value: { totalCompletions: 1, maxConcurrent: 1 } },
    });
    const created = world.leader()!.control({ kind: { $case: "createService", value: { spec } } });
    const { id } = (await world.waitFor(created, 10_000))!;
    await world.advance(30_000);
    const tasks = world.view()!.recordsOfService(id);
    if (tasks.length !== 1 || tasks[0]!.state !== TaskState.TASK_STATE_FAILED)
      world.fail(`the job's tasks have the states ${tasks.map(({ state }) => state)}`);
    world.end();
    return world;
  },
};
