import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { systemClock } from "@creel/shared";
import type { StepContext } from "../src/volumes/environment.ts";
import { Mirror } from "../src/volumes/mirror.ts";
import { rsyncLocally } from "../src/volumes/rsync.ts";

const trees = (...args: string[]) =>
  execFileSync("/usr/bin/python3", [join(import.meta.dirname, "../../e2e/src/trees/trees.py"), ...args], {
    encoding: "utf8",
    maxBuffer: 1 << 26,
  });
const names = (path: string) => Object.keys(JSON.parse(trees("describe", path))).sort();

// With these seeds, rsync's incremental recursion often deadlocks.
describe("hard links that vanish while rsync runs [long]", () => {
  let source: string;
  let context: StepContext;
  beforeEach(() => {
    const dir = fs.mkdtempSync(join(fs.existsSync("/dev/shm") ? "/dev/shm" : tmpdir(), "creel-links-"));
    source = join(dir, "source");
    fs.mkdirSync(source);
    trees("create", source, "91706241", "400");
    context = { dir, tempDir: dir, clock: systemClock, signal: AbortSignal.timeout(120_000) } as StepContext;
  });
  afterEach(() => void execFileSync("rm", ["-r", context.dir]));

  async function changeDuring(copy: Promise<void>, target: string) {
    while (!fs.existsSync(target) || fs.readdirSync(target).length === 0) await delay(1, undefined, context);
    trees("change", source, "91706242", "200");
    await copy;
  }

  it("do not block a backup or standby copy", async () => {
    const mirror = new Mirror(context, source);
    await changeDuring(mirror.fill(context), mirror.path);
    await mirror.finish(context);
    assert.deepEqual(names(mirror.path), names(source));
  });

  it("do not block a move", async () => {
    const target = join(context.dir, "target");
    const pass = (last: boolean) =>
      rsyncLocally(context, { volume: "v", last }, ["--delete"], source, target);
    await changeDuring(pass(false), target);
    await pass(true);
    assert.deepEqual(names(target), names(source));
  });
});
