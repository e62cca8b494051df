import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "@creel/shared";
import { Mirror } from "../src/volumes/mirror.ts";

describe("the mirror of a volume, with a folder of the host mounted in it", () => {
  it("deletes nothing of that folder", async () => {
    const dir = mkdtempSync(join(existsSync("/dev/shm") ? "/dev/shm" : tmpdir(), "creel-mirror-"));
    const context = { dir, tempDir: dir, clock: systemClock, signal: new AbortController().signal };
    const [source, host] = [join(dir, "source"), join(dir, "host")];
    for (const path of [join(source, "inner"), host]) mkdirSync(path, { recursive: true });
    writeFileSync(join(host, "file"), "kept");
    const mirror = new Mirror(context, source);
    await mirror.fill(context);
    await mirror.keep();
    const target = join(mirror.path, "inner");
    execFileSync("mount", ["--bind", host, target]);
    try {
      await assert.rejects(mirror.finish(context), /something is mounted on .*inner/);
      await assert.rejects(new Mirror(context, source).fill(context), /something is mounted on .*inner/);
    } finally {
      execFileSync("umount", [target]);
    }
    assert.deepEqual(readdirSync(host), ["file"]);
    rmSync(dir, { recursive: true });
  });
});
