import assert from "node:assert/strict";
import { SERVICE_LABEL, TASK_LABEL } from "@creel/shared/task-template";
import { RecentOomKills } from "../src/engine/oom-kills.ts";

describe("a node's OOM kills", () => {
  it("are reported for an hour: the last of each service, and none of other containers", () => {
    let now = 10;
    const kills = new RecentOomKills({ now: () => now });
    kills.note({}, "1000000");
    kills.note({ [SERVICE_LABEL]: "db", [TASK_LABEL]: "t1" }, "2000000");
    kills.note({ [SERVICE_LABEL]: "db", [TASK_LABEL]: "t2" }, "3000000");
    assert.deepEqual(kills.list(), { kills: [{ serviceId: "db", taskId: "t2", time: 3 }] });
    now += 3_600_000;
    assert.equal(kills.list(), undefined);
  });
});
