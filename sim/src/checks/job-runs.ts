import { TASK_LABEL } from "@creel/worker";
import type { World } from "../world.ts";

/** Checks that no worker starts the command of a job's task twice. A user may restart its container. */
export function checkJobRuns(world: World): void {
  const started = new Set<string>();
  for (const { engine, name } of world.machines)
    engine.onLaunch = ({ spec }) => {
      const task = spec.labels[TASK_LABEL] ?? "";
      if (started.has(task) && world.view()?.task(task)?.jobIteration)
        world.fail(`${name} runs the command of the job's task ${task} a second time`);
      started.add(task);
    };
}
