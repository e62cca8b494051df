import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "@creel/shared";
import { outputOf } from "../src/volumes/programs.ts";

/** Uses up its descriptors, and then starts a program. */
const SCRIPT = `
import { openSync } from "node:fs";
import { startProgram } from "${new URL("../src/volumes/programs.ts", import.meta.url)}";
const { stdout } = process;
try {
  for (;;) openSync("/dev/null");
} catch {}
try {
  startProgram(["true"]);
} catch (error) {
  stdout.write(error.message);
}`;

describe("a program of a backup or move", () => {
  const context = { signal: new AbortController().signal, clock: systemClock };

  it("fails to start without file descriptors, and does not crash creeld", () => {
    const command = ["--nofile=512", process.execPath, "--input-type=module", "-e", SCRIPT];
    const { status, stdout, stderr } = spawnSync("prlimit", command, { encoding: "utf8" });
    assert.equal(status, 0, stderr);
    assert.match(stdout, /^true cannot start on .*: too many files are open$/);
  });

  it("is the OOM killer's first choice", async () => {
    assert.equal(await outputOf(context, ["cat", "/proc/self/oom_score_adj"]), "1000\n");
  });

  it("reports that it ran out of memory", async () => {
    const isV1 = existsSync("/sys/fs/cgroup/memory");
    const cgroup = mkdtempSync(`/sys/fs/cgroup/${isV1 ? "memory/" : ""}creel-test-`);
    try {
      writeFileSync(join(cgroup, isV1 ? "memory.limit_in_bytes" : "memory.max"), "16M");
      const swap = join(cgroup, isV1 ? "memory.swappiness" : "memory.swap.max");
      if (existsSync(swap)) writeFileSync(swap, "0");
      const script = `echo $$ >${cgroup}/cgroup.procs && exec dd if=/dev/zero of=/dev/null bs=64M count=1`;
      await assert.rejects(outputOf(context, ["sh", "-c", script]), /sh was killed on .*: out of memory/);
    } finally {
      rmdirSync(cgroup);
    }
  });
});
