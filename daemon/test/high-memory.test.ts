import assert from "node:assert/strict";
import { TASK_LABEL } from "@creel/shared/task-template";
import { unreclaimableBytes } from "../src/usage/counters.ts";
import { HighMemory } from "../src/usage/high-memory.ts";

describe("a task near its memory limit", () => {
  it("is reported after two minutes above 90%, until it is below 85%", () => {
    const memory = new HighMemory();
    const minutes = [95, 95, 88, 95, 95, 95, 88, 80, 95].flatMap((unreclaimable, minute) => {
      memory.record([{ labels: { [TASK_LABEL]: "t" }, unreclaimable, memoryLimit: 100 }], minute * 60_000);
      return memory.list() ? minute : [];
    });
    assert.deepEqual(minutes, [5, 6]);
  });

  it("is measured without page cache", () => {
    assert.equal(unreclaimableBytes({ anon: 10, shmem: 5, file: 85, active_file: 80 }), 15);
    assert.equal(unreclaimableBytes({ total_rss: 10, total_shmem: 5, total_cache: 85, shmem: 1 }), 15);
  });
});
