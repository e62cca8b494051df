import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";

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
  it("fails to start without file descriptors, and creeld lives on", () => {
    const command = ["--nofile=512", process.execPath, "--input-type=module", "-e", SCRIPT];
    const { status, stdout, stderr } = spawnSync("prlimit", command, { encoding: "utf8" });
    assert.equal(status, 0, stderr);
    assert.match(stdout, /^true cannot start on .*: too many files are open$/);
  });
});
