import assert from "node:assert/strict";
import { execFileSync, fork } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { FILE_SYSTEMS, type FileSystem, type NodeDisk } from "../../../tools/src/lab/node-disk.ts";
import { describeTree, Nodes } from "./nodes.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);
const CRASHES = process.env.CREEL_TEST_LONG ? 24 : 4;
const MB = 1 << 20;
const PAGE = 8 << 10;

function write(path: string, position: number, bytes: number): void {
  const fd = fs.openSync(path, fs.constants.O_WRONLY | fs.constants.O_CREAT);
  fs.writeSync(fd, randomBytes(bytes), 0, bytes, position);
  fs.closeSync(fd);
}

function leaveFree({ mountPoint }: NodeDisk, megabytes: number): () => void {
  const { bavail, bsize } = fs.statfsSync(mountPoint);
  execFileSync("fallocate", ["-l", String(bavail * bsize - megabytes * MB), join(mountPoint, "filler")]);
  return () => fs.rmSync(join(mountPoint, "filler"));
}

describe(`a standby copy on real disks (seed ${SEED})`, function () {
  this.timeout(600_000);
  let nodes: Nodes;
  let table: string;
  let state: number;
  afterEach(() => nodes.remove());

  function start(kind: FileSystem, megabytes: number, { name = "base/täble", disk = 400 } = {}): void {
    nodes = new Nodes(kind, disk);
    table = join(nodes.data, name);
    fs.mkdirSync(dirname(table), { recursive: true });
    write(table, 0, megabytes * MB);
    state = SEED % 2147483646 || 1;
  }
  function random(count: number): number {
    state = (state * 48271) % 2147483647;
    return state % count;
  }
  const assertCopied = () => assert.deepEqual(describeTree(nodes.stored), describeTree(nodes.data));

  for (const kind of FILE_SYSTEMS)
    for (const [shape, name] of Object.entries({ folder: "base/täble", "single file": "" }))
      it(`writes only the changed pages of a ${shape} on ${kind}${name ? "" : " [long]"}`, async () => {
        start(kind, 48, { name });
        await nodes.refresh();
        const pages = 512;
        for (let i = 0; i < pages; i++) write(table, i * 12 * PAGE, PAGE);
        fs.chownSync(table, 70, 70);
        execFileSync("python3", ["-c", "import os, sys; os.setxattr(sys.argv[1], 'user.a', b'b')", table]);
        let expected: string[] = [];
        const busy = setInterval(() => write(table, 0, 8), 20).unref();
        nodes.beforePause = () => {
          clearInterval(busy);
          expected = describeTree(nodes.data);
        };
        nodes.afterPause = () => write(table, 0, 8);
        const disks = [nodes.source, nodes.standby];
        const before = disks.map((disk) => disk.bytesWritten());
        await nodes.refresh().finally(() => clearInterval(busy));
        const ratios = disks.map((disk, i) => (disk.bytesWritten() - before[i]!) / (pages * PAGE));
        assert.ok(
          ratios.every((ratio) => ratio <= 3),
          `written: ${ratios} times the changes`,
        );
        assert.deepEqual(describeTree(nodes.stored), expected);
        execFileSync("python3", [
          "-c",
          "import os, sys; os.getxattr(sys.argv[1], 'user.a')",
          join(nodes.stored, name),
        ]);
      });

  function changeAtRandom(): void {
    const any = () => join(nodes.data, ["a", "b c", "base/d", "base/[e]"][random(4)]!);
    const changes = [
      () => write(any(), random(3 * MB), 1 + random(MB)),
      () => write(any(), random(3 * MB), 1 + random(PAGE)),
      () => fs.truncateSync(any(), random(3 * MB)),
      () => fs.renameSync(any(), any()),
      () => fs.linkSync(any(), any()),
      () => fs.chmodSync(any(), 0o600 + random(64)),
      () => fs.rmSync(any()),
    ];
    for (let i = 0; i < 8; i++)
      try {
        changes[random(changes.length)]!();
      } catch {
        // the random path does not suit the change
      }
    fs.truncateSync(table, 14 * MB + random(2 * MB));
    for (let i = 0; i < 500; i++) write(table, random(16 * MB), 1 + random(PAGE));
  }

  for (const [kind, fault] of [
    ["ext4", "a power cut"],
    ["xfs", "a power cut"],
    ["btrfs", "kill -9"],
  ] as const)
    it(`has the recorded generation whole after ${fault} at any point on ${kind}`, async () => {
      start(kind, 16);
      await nodes.refresh();
      let expected = describeTree(nodes.data);
      /** The first round measures the steps. */
      const took = { receive: 0, prune: 0 };
      for (let round = 0; round <= CRASHES; round++) {
        changeAtRandom();
        const step = await nodes.capture();
        const child = fork(new URL("standby-process.ts", import.meta.url), [nodes.root], {
          serialization: "advanced",
        });
        const exited = once(child, "exit");
        const answer = () =>
          Promise.race([once(child, "message"), exited.then(() => assert.fail("the step has failed"))]);
        await answer();
        for (const action of ["receive", "prune"] as const) {
          const began = Date.now();
          child.send({ ...step, action, copy: nodes.copy });
          if (round > 0 && action === (round % 2 ? "receive" : "prune")) {
            await delay((took[action] * random(110)) / 100);
            break;
          }
          await answer();
          took[action] = Date.now() - began;
          nodes.record(step);
          expected = describeTree(nodes.data);
        }
        child.kill("SIGKILL");
        if (fault === "a power cut") nodes.standby.fail();
        await exited;
        await nodes.standby.unmount();
        nodes.standby.mount();
        assert.ok((await nodes.ask("standby", { action: "prune" })).ready);
        assert.deepEqual(describeTree(nodes.stored), expected, `round ${round}`);
      }
    });

  it("changes no file that a restore has linked into a volume", async () => {
    start("ext4", 4);
    await nodes.refresh();
    const [restored, expected] = [join(nodes.standby.mountPoint, "restored"), describeTree(nodes.data)];
    write(table, MB, PAGE);
    const step = await nodes.capture();
    await nodes.ask("standby", step);
    execFileSync("cp", ["-al", nodes.stored, restored]);
    nodes.record(step);
    await nodes.ask("standby", { action: "prune" });
    assertCopied();
    assert.deepEqual(describeTree(restored), expected);
  });

  it("follows a source that serves no blocks", async () => {
    start("ext4", 4);
    await nodes.refresh();
    write(table, MB, PAGE);
    const step = await nodes.capture();
    await nodes.refresh({
      ...step,
      offers: step.offers.map((each) => ({ ...each, blockTicket: undefined })),
    });
    assertCopied();
  });

  it("keeps the previous generation if a large file loses most of its content", async () => {
    start("ext4", 2);
    fs.truncateSync(table, 200 * MB);
    await nodes.refresh();
    const [expected, { generation }] = [describeTree(nodes.data), nodes.copy];
    fs.truncateSync(table, MB);
    write(table, 0, PAGE);
    await assert.rejects(
      nodes.refresh({ ...(await nodes.capture()), next: undefined }),
      /until the managers are upgraded/,
    );
    await nodes.refresh();
    assertCopied();
    assert.deepEqual(
      describeTree(join(nodes.standby.mountPoint, "standby", generation, generation, "0/_data")),
      expected,
    );
  });

  for (const [shape, name] of Object.entries({ folder: "table", "single file": "" }))
    for (const isFirst of [false, true])
      it(`gets a last copy of a ${shape} from a read-only disk${isFirst ? ", also as its first" : ""}`, async () => {
        start("ext4", 4, { name });
        if (!isFirst) await nodes.refresh();
        write(table, 5 * MB, PAGE);
        if (name) for (const other of ["small", ".creel-replaced-1"]) write(join(nodes.data, other), 0, 8);
        nodes.source.turnReadOnly();
        await assert.rejects(nodes.capture(true), /db .* can still write/);
        nodes.writer.state.status = "exited";
        await nodes.refresh(await nodes.capture(true));
        assert.deepEqual(
          describeTree(nodes.stored),
          describeTree(nodes.data).filter((line) => !line.includes(".creel")),
        );
      });

  describe("of folders that change places, with files of equal size and time", () => {
    const at = (...names: string[]) => join(nodes.data, ...names);
    const swap = () => execFileSync("sh", ["-ec", "mv cur old; mv next cur"], { cwd: nodes.data });
    const inodeOf = (name: string) => fs.statSync(join(nodes.stored, name)).ino;

    beforeEach(async () => {
      start("ext4", 1);
      for (const folder of ["cur", "next"]) {
        fs.mkdirSync(at(folder, "deep"), { recursive: true });
        for (const [name, bytes] of Object.entries({ small: 8, "deep/small": 8, "deep/large": 2 * MB })) {
          write(at(folder, name), 0, bytes);
          fs.utimesSync(at(folder, name), 1, 1);
        }
      }
      // A last copy looks ten minutes and a second back, and must find the files older than that.
      nodes.clockAhead = 600_000;
      await delay(1_100);
      await nodes.refresh();
    });
    async function lastCopy(): Promise<void> {
      nodes.source.turnReadOnly();
      nodes.writer.state.status = "exited";
      await nodes.refresh(await nodes.capture(true));
      assertCopied();
    }

    it("has them in a last copy, which rewrites nothing else", async () => {
      const before = inodeOf("base/täble");
      swap();
      fs.writeFileSync(at("base/new"), "");
      await lastCopy();
      assert.equal(inodeOf("base/täble"), before);
    });

    it("has them in a last copy after a refresh that did not arrive", async () => {
      swap();
      await nodes.capture();
      await lastCopy();
    });

    it("has them in a last copy after a restart of creeld, or a refresh without a lineage", async () => {
      fs.rmSync(join(nodes.root, "folders"), { recursive: true });
      swap();
      await lastCopy();
    });
  });

  for (const [kind, percent, disk] of [
    ["ext4", 44, 100],
    ["xfs", 70, 300],
  ] as const)
    it(`works with data that fills ${percent}% of ${kind}`, async () => {
      start(kind, 1, { disk });
      const { blocks, bfree, bavail, bsize } = fs.statfsSync(nodes.data);
      const used = blocks - bfree;
      write(table, MB, Math.floor(((used + bavail) * percent) / 100 - used) * bsize);
      await nodes.refresh();
      write(table, MB, PAGE);
      await nodes.refresh();
      assertCopied();
    });

  for (const node of ["source", "standby"] as const)
    it(`pauses nothing while the ${node} lacks the space`, async () => {
      start("ext4", 16, { disk: 100 });
      const free = leaveFree(nodes[node], 20);
      await assert.rejects(nodes.refresh(), /disk space/);
      assert.equal(nodes.pauses, 0);
      free();
      await nodes.refresh();
      assertCopied();
    });

  it("does not pause again for changes that did not fit", async () => {
    start("ext4", 16, { disk: 100 });
    await nodes.refresh();
    const [free, expected] = [leaveFree(nodes.standby, 16), describeTree(nodes.data)];
    write(table, 0, 16 * MB);
    for (let i = 0; i < 2; i++) await assert.rejects(nodes.refresh(), /disk space/);
    assert.deepEqual([nodes.pauses, describeTree(nodes.stored)], [2, expected]);
    free();
    await nodes.refresh();
    assertCopied();
  });
});
