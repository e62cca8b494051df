import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { checkJobRuns } from "../checks/job-runs.ts";
import { Faults } from "../faults.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

const PERIOD_MS = 10_000;

/** A scheduled job under all faults: if one scheduled time runs twice, every invoice may be sent twice. */
export const eachTimeRunsOnce: Scenario = {
  name: "each time of a schedule runs once, through faults and changes of the leader",
  async run() {
    const world = new World(Number(process.env.CREEL_TEST_SEED ?? 1), { managers: 3, workers: 1 });
    await world.setUp();
    const spec = ServiceSpec.fromPartial({
      name: "report",
      labels: { "creel.schedule": "*/10 * * * * *" },
      task: { container: { image: "report:1" } },
      mode: { $case: "replicatedJob", value: { totalCompletions: 1, maxConcurrent: 1 } },
    });
    const created = world.leader()!.control({ kind: { $case: "createService", value: { spec } } });
    const { id } = (await world.waitFor(created, 10_000))!;
    /** The run for each scheduled time, and the task of each run, as seen by any manager. */
    const runs = new Map<number, number>();
    const tasks = new Map<number, string>();
    const started = new Set<string>();
    const note = <K, V>(known: Map<K, V>, key: K, value: V, what: string) => {
      if ((known.get(key) ?? value) !== value) world.fail(`${what} ${key} runs twice`);
      known.set(key, value);
    };
    const look = () => {
      for (const view of world.managers().map((machine) => machine.manager!.view())) {
        for (const { scheduledAt, iteration } of view.service(id)?.jobStatus?.schedule?.runs ?? [])
          if (iteration > 0) note(runs, scheduledAt, iteration, "the time");
        for (const task of view.recordsOfService(id))
          if (task.nodeId !== "") note(tasks, task.group.jobIteration, task.id, "the run");
      }
      world.time.after(500, look);
    };
    look();
    for (const { engine } of world.machines)
      engine.onStart = (container) => {
        started.add(container.name);
        world.time.after(1_000, () => engine.exit(container.id, 0));
      };
    checkJobRuns(world);
    const faults = new Faults(world);
    // after a clock step of over five minutes, a frequent job follows the new time
    faults.clockSteps = [3_000, 45_000];
    faults.start();
    await world.advance(3 * 60_000);
    faults.stop();
    await world.advance(2 * 60_000);
    const before = started.size;
    await world.advance(6 * PERIOD_MS);
    // a run may start right at either end of the interval
    if (Math.abs(started.size - before - 6) > 1)
      world.fail(`${started.size - before} runs in a quiet minute, not 6`);
    if (started.size > runs.size + 1) world.fail(`${started.size} tasks have started for ${runs.size} times`);
    world.end();
    return world;
  },
};
