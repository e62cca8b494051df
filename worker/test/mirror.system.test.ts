import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { systemClock } from "@creel/shared";
import type { StepContext } from "../src/volumes/environment.ts";
import { Mirror } from "../src/volumes/mirror.ts";
import { rsyncLocally } from "../src/volumes/rsync.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);
const NAMES = ["a", "b", "#c", "d e", "new\nline", "ü"];

/** A line for each entry: type and mode, time, and content or target. */
function treeOf(root: string, path = "."): string[] {
  const stats = fs.lstatSync(join(root, path), { bigint: true });
  const line = `${path} ${stats.mode} ${stats.mtimeNs}`;
  if (stats.isSymbolicLink()) return [`${path} -> ${fs.readlinkSync(join(root, path))}`];
  if (stats.isFile()) return [`${line} ${stats.size} ${fs.readFileSync(join(root, path)).subarray(0, 8)}`];
  const names = fs.readdirSync(join(root, path)).sort();
  return [line, ...names.flatMap((name) => treeOf(root, join(path, name)))];
}

describe(`the mirror of a volume (seed ${SEED})`, () => {
  let dir: string;
  let source: string;
  let outside: string;
  /** Ahead of the files' times, so that only what changes later counts as changed. */
  const clock = Object.assign(Object.create(systemClock), { now: () => Date.now() + 980 });
  const context = () => ({ dir, tempDir: dir, clock, signal: new AbortController().signal });
  beforeEach(() => {
    // in memory, since each pass writes the whole file system to its disk
    dir = fs.mkdtempSync(join(fs.existsSync("/dev/shm") ? "/dev/shm" : tmpdir(), "creel-mirror-"));
    [source, outside] = [join(dir, "source"), join(dir, "outside")];
    for (const path of [source, outside]) fs.mkdirSync(path);
  });
  afterEach(() => fs.rmSync(dir, { recursive: true }));

  it("matches the volume after any change, including those that preserve size and mtime", async () => {
    let state = SEED % 2147483646 || 1;
    const random = (count: number) => {
      state = (state * 48271) % 2147483647;
      return state % count;
    };
    const anyPath = () =>
      join(source, ...Array.from({ length: 1 + random(3) }, () => NAMES[random(NAMES.length)]!));
    const write = (path: string, size: number) => {
      fs.writeFileSync(path, String(1e7 + random(1e7)));
      fs.truncateSync(path, size);
      fs.utimesSync(path, 1e9, 1e9);
    };
    const changes = [
      () => fs.mkdirSync(anyPath(), { recursive: true }),
      () => write(anyPath(), 8),
      () => write(anyPath(), 8),
      () => write(anyPath(), random(4) === 0 ? 9 << 20 : 8),
      () => fs.renameSync(anyPath(), anyPath()),
      () => fs.renameSync(anyPath(), anyPath()),
      () => fs.linkSync(anyPath(), anyPath()),
      () => fs.symlinkSync("/nonexistent/target", anyPath()),
      () => fs.chmodSync(anyPath(), 0o700 + random(64)),
      () => fs.rmSync(anyPath(), { recursive: random(3) === 0 }),
    ];
    const disturb = (count: number) => {
      for (let i = 0; i < count; i++)
        try {
          changes[random(changes.length)]!();
        } catch {
          // most random paths do not suit the change
        }
    };
    for (let backup = 0; backup < 6; backup++) {
      const mirror = new Mirror({ dir }, source);
      disturb(150);
      await mirror.fill(context());
      disturb(80);
      await mirror.finish(context());
      assert.deepEqual(treeOf(mirror.path), treeOf(source));
      await mirror.keep();
    }
  });

  it("copies only changes during the pause, and detects two swapped directories", async () => {
    for (const name of ["one", "two", "still"]) {
      fs.mkdirSync(join(source, name, "deep"), { recursive: true });
      fs.writeFileSync(join(source, name, "deep/file"), name.slice(0, 3));
      fs.utimesSync(join(source, name, "deep/file"), 1e9, 1e9);
    }
    await delay(100);
    const mirror = new Mirror({ dir }, source);
    await mirror.fill(context());
    const changeTime = () => fs.statSync(join(mirror.path, "still/deep/file"), { bigint: true }).ctimeNs;
    const before = changeTime();
    for (const [from, to] of [
      ["one", "x"],
      ["two", "one"],
      ["x", "two"],
    ])
      fs.renameSync(join(source, from!), join(source, to!));
    await mirror.finish(context());
    assert.deepEqual(treeOf(mirror.path), treeOf(source));
    assert.equal(changeTime(), before);
  });

  for (const kind of ["backup", "move"])
    it(`follows folders that become hard links just before the last pass of a ${kind}`, async () => {
      for (const name of ["a", "z"]) fs.mkdirSync(join(source, name, "deep"), { recursive: true });
      fs.writeFileSync(join(source, "file"), "content");
      const mirror = new Mirror({ dir }, source);
      await mirror.fill(context());
      for (const name of ["a", "z"]) {
        fs.rmSync(join(source, name), { recursive: true });
        fs.linkSync(join(source, "file"), join(source, name));
      }
      const pass = { volume: "data", last: true };
      if (kind === "backup") await mirror.finish(context());
      else await rsyncLocally(context() as StepContext, pass, ["--delete"], source, mirror.path);
      assert.deepEqual(treeOf(mirror.path), treeOf(source));
    });

  it("writes nothing through a link that has become a folder", async () => {
    fs.symlinkSync(outside, join(source, "link"));
    const mirror = new Mirror({ dir }, source);
    await mirror.fill(context());
    fs.rmSync(join(source, "link"));
    fs.mkdirSync(join(source, "link"));
    fs.writeFileSync(join(source, "link/large"), Buffer.alloc(5 << 20, 1));
    await mirror.finish(context());
    assert.deepEqual([treeOf(mirror.path), fs.readdirSync(outside)], [treeOf(source), []]);
  });
});
