import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { type EngineClient, TASK_LABEL } from "@creel/worker";
import { filterRunningTasks } from "../src/proxy/local-tasks.ts";

describe("the tasks that a node confirms as running", () => {
  it("exclude a task whose exit the engine has not noticed yet", async () => {
    const pids = { alive: process.pid, ended: spawnSync("true").pid };
    const containers = Object.entries(pids).map(([id, pid]) => ({
      spec: { labels: { [TASK_LABEL]: id } },
      state: { pid },
    }));
    const engine = { containers: { list: async () => ({ containers }) } } as unknown as EngineClient;
    assert.deepEqual(await filterRunningTasks(["alive", "ended", "unknown"], engine), ["alive"]);
  });
});
