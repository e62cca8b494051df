import assert from "node:assert/strict";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { type Clock, createLogger, systemClock } from "@creel/shared";
import { Mirror } from "../src/volumes/mirror.ts";
import { MirrorKeeper } from "../src/volumes/mirror-keeper.ts";

/** More than any disk has. */
const HUGE = 2 ** 60;

describe("the mirror of a volume, between backups", () => {
  let dir: string;
  let source: string;
  /** With the default, only what changes after a backup has begun counts as changed. */
  const contextAt = (ahead = 980) => {
    const clock: Clock = { ...systemClock, now: () => Date.now() + ahead };
    return { dir, tempDir: dir, clock, signal: new AbortController().signal };
  };
  const backUp = async (mirror: Mirror, context = contextAt()) => {
    await delay(100);
    await mirror.fill(context);
    await mirror.finish(context);
    await mirror.keep();
    return mirror;
  };
  const read = ({ path }: Mirror, name: string) => fs.readFileSync(join(path, name), "utf8");
  beforeEach(() => {
    dir = fs.mkdtempSync(join(fs.existsSync("/dev/shm") ? "/dev/shm" : tmpdir(), "creel-mirror-"));
    source = join(dir, "source");
    fs.mkdirSync(join(source, "still"), { recursive: true });
    for (const name of ["busy", "still/file"]) fs.writeFileSync(join(source, name), "first");
  });
  afterEach(() => fs.rmSync(dir, { recursive: true }));

  it("is not read where nothing has changed", async () => {
    const mirror = await backUp(new Mirror({ dir }, source));
    fs.writeFileSync(join(mirror.path, "still/file"), "a comparison would mend this");
    fs.writeFileSync(join(source, "busy"), "second");
    await backUp(new Mirror({ dir }, source));
    assert.deepEqual(
      [read(mirror, "busy"), read(mirror, "still/file")],
      ["second", "a comparison would mend this"],
    );
  });

  it("patches a large file that keeps changing, with its size, mode and time", async () => {
    const file = join(source, "still/large");
    fs.writeFileSync(file, Buffer.alloc(12 << 20, 1));
    const mirror = await backUp(new Mirror({ dir }, source));
    const copy = join(mirror.path, "still/large");
    const { ino } = fs.statSync(copy);
    const change = (text: string) => fs.writeFileSync(file, text, { flag: "r+" });
    fs.truncateSync(file, 9 << 20);
    await mirror.fill(contextAt());
    change("last");
    fs.chmodSync(file, 0o600);
    await mirror.finish(contextAt());
    const { size, mode, mtimeMs } = fs.statSync(file);
    assert.partialDeepStrictEqual({ ...fs.statSync(copy) }, { ino, size, mode, mtimeMs });
    assert.ok(fs.readFileSync(copy).equals(fs.readFileSync(file)));
  });

  it("gets changes whose times are before the last backup, as when the clock was wrong", async () => {
    const mirror = await backUp(new Mirror({ dir }, source), contextAt(3_600_000));
    fs.writeFileSync(join(source, "busy"), "second");
    await backUp(new Mirror({ dir }, source));
    assert.equal(read(mirror, "busy"), "second");
    await backUp(new Mirror({ dir }, source), contextAt(3_600_000));
    fs.rmSync(join(source, "still/file"));
    await backUp(new Mirror({ dir }, source));
    assert.deepEqual(fs.readdirSync(join(mirror.path, "still")), []);
  });

  it("gets such a change also between two passes of one backup", async () => {
    let looks = 0;
    // an hour ahead, and so fast that one pass is not enough; the fourth clock reading ends the first pass
    const now = () => {
      if (++looks === 4) fs.writeFileSync(join(source, "busy"), "second");
      return Date.now() + 3_600_000 + looks * 2_000;
    };
    const mirror = await backUp(new Mirror({ dir }, source), {
      ...contextAt(),
      clock: { ...systemClock, now },
    });
    assert.deepEqual([looks > 4, read(mirror, "busy")], [true, "second"]);
  });

  it("excludes the directories that a restore has left in a mount point", async () => {
    await backUp(new Mirror({ dir }, source));
    for (const name of [".creel-replaced-20270101-120000", ".creel-notes"]) {
      fs.mkdirSync(join(source, name));
      fs.writeFileSync(join(source, name, "file"), Buffer.alloc(5 << 20));
    }
    const { path } = await backUp(new Mirror({ dir }, source));
    assert.deepEqual(fs.readdirSync(path).sort(), [".creel-notes", "busy", "still"]);
  });

  it("is evicted when disk space is needed, even during the backup of another volume", async () => {
    const idle = await backUp(new Mirror({ dir }, source));
    const keeper = new MirrorKeeper({ dir, clock: systemClock, logger: createLogger("silent") });
    await keeper.using([join(source, "still")], async (mirrors) => {
      for (const mirror of mirrors) await mirror.fill(contextAt());
      await keeper.trim(HUGE);
      assert.deepEqual(
        [idle, ...mirrors].map(({ path }) => fs.existsSync(path)),
        [false, true],
      );
    });
    keeper.stop();
  });
});
