import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { writeDurably, writeDurablySync } from "@creel/shared/durable-file";
import { FileTree } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { Folder } from "../../src/stacks/folder.ts";
import { ROOT } from "../../src/stacks/sent-record.ts";
import { decodeTree, writeTree } from "../../src/stacks/tree.ts";

describe("a power cut", () => {
  let dir: string;
  const at = (path: string) => join(dir, path);
  const sh = (script: string) => execFileSync("sh", ["-ec", script], { cwd: dir });
  /** Mounts at `after` what the disk holds now, without the page cache. */
  const cutPower = () => sh("cp disk copy; mount -o loop copy after");
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-power-"));
    sh("mkdir live after; mkfs.ext4 -q disk 8M; mount -o loop,commit=300 disk live");
    mkdirSync(at("live/volume"));
  });
  afterEach(() => {
    for (const name of ["live", "after"])
      if (statSync(at(name)).dev !== statSync(dir).dev) sh(`umount ${name}`);
    rmSync(dir, { recursive: true });
  });

  for (const write of [writeDurably, writeDurablySync])
    it(`keeps the file of ${write.name}`, async () => {
      writeFileSync(at("live/state.tmp"), "left by a crash");
      await write(at("live/state"), "new", { mode: 0o600 });
      cutPower();
      assert.equal(readFileSync(at("after/state"), "utf8"), "new");
      assert.equal(statSync(at("after/state")).mode & 0o777, 0o600);
    });

  for (const count of [10, 100]) {
    const names = Array.from({ length: count }, (_, i) => `file${i}`);
    const files = names.map((path) => ({ path, type: "file", mode: 0o644, data: Buffer.from(path) }));
    const tree = FileTree.fromPartial({ entries: [{ path: "", type: "folder", mode: 0o755 }, ...files] });
    async function send(disk: string): Promise<void> {
      const root = await Folder.open(at(`${disk}/volume`));
      const sent = decodeTree(Buffer.from(FileTree.encode(tree).finish()));
      assert.deepEqual(await writeTree(root, sent, ROOT).finally(() => root.close()), []);
    }
    function assertComplete(): void {
      assert.deepEqual(
        names.map((name) => readFileSync(at(`after/volume/content/${name}`), "utf8")),
        names,
      );
      assert.deepEqual(readdirSync(at("after/volume")), ["content", "sent.json"]);
      assert.deepEqual(readFileSync(at("after/volume/sent.json")), readFileSync(at("live/volume/sent.json")));
    }

    it(`keeps ${count} sent files and their record`, async () => {
      await send("live");
      cutPower();
      assertComplete();
    });

    it(`leaves no conflict while ${count} sent files are written`, async () => {
      const cutEarly = async () => {
        while (existsSync(dir) && !existsSync(at("live/volume/content/file1"))) await setImmediate();
        // any program's fsync commits the names of all files, but not their content
        writeFileSync(at("live/other"), "1", { flush: true });
        cutPower();
      };
      await Promise.all([send("live"), cutEarly()]);
      assert.ok(!existsSync(at("after/volume/sent.json")));
      await send("after");
      assertComplete();
    });
  }
});
