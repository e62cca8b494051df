import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { mock } from "node:test";
import { SERVICE_LABEL, TASK_LABEL } from "@creel/shared/task-template";
import { readOomRecords, wasAtLimit } from "../src/engine/kernel-log.ts";
import { RecentOomKills } from "../src/engine/oom-kills.ts";

describe("a node's OOM kills", () => {
  const record = (cause: string) =>
    `6,20,3165,-;oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=c1-1,mems_allowed=0,${cause},task_memcg=/creel/c1-1,task=c2,pid=9,uid=0\n`;

  it("are blamed on the limit only if the kernel names the container's cgroup", () => {
    const own = record("oom_memcg=/creel/c1-1");
    assert.equal(wasAtLimit([own], "c1"), true);
    assert.equal(wasAtLimit([own, record("global_oom")], "c1"), false);
    assert.equal(wasAtLimit([record("oom_memcg=/creel")], "c1"), false);
    assert.equal(wasAtLimit([own], "c2"), undefined);
  });

  it("are found in a kernel log whose oldest records are overwritten while it is read", () => {
    const reads = ["EPIPE", record("global_oom"), "EAGAIN"];
    mock.method(fs, "openSync", () => -1);
    mock.method(fs, "closeSync", () => {});
    mock.method(fs, "readSync", (_fd: number, buffer: Buffer) => {
      const next = reads.shift() ?? assert.fail();
      if (next.startsWith("E")) throw Object.assign(new Error(next), { code: next });
      return buffer.write(next);
    });
    syncBuiltinESMExports();
    try {
      assert.deepEqual(readOomRecords(), [record("global_oom")]);
    } finally {
      mock.restoreAll();
      syncBuiltinESMExports();
    }
  });

  it("get their cause if the kernel logs it after the event, for up to a minute", () => {
    let [now, reads, records] = [0, 0, [] as string[]];
    const kills = new RecentOomKills({ now: () => now }, () => {
      reads++;
      return records;
    });
    for (const id of ["c1", "c2"]) kills.record(id, { [SERVICE_LABEL]: id, [TASK_LABEL]: id }, "0");
    const causes = () => kills.list()?.kills.map(({ atLimit }) => atLimit);
    assert.deepEqual(causes(), [undefined, undefined]);
    [now, records] = [60_000, [record("oom_memcg=/creel/c1-1")]];
    assert.deepEqual([causes(), causes(), reads], [[true, undefined], [true, undefined], 2]);
  });

  it("are reported for an hour: the last of each service, and none of other containers", () => {
    let now = 10;
    const kills = new RecentOomKills({ now: () => now }, () => [record("oom_memcg=/creel/c1-1")]);
    kills.record("c0", {}, "1000000");
    kills.record("c1", { [SERVICE_LABEL]: "db", [TASK_LABEL]: "t1" }, "2000000");
    kills.record("c1", { [SERVICE_LABEL]: "db", [TASK_LABEL]: "t2" }, "3000000");
    assert.deepEqual(kills.list(), { kills: [{ serviceId: "db", taskId: "t2", time: 3, atLimit: true }] });
    now += 3_600_000;
    assert.equal(kills.list(), undefined);
  });
});
