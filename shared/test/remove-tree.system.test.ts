import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { removeTree, removeTreeSync } from "../src/host/remove-tree.ts";

describe("the removal of a tree", () => {
  it("never reaches the files of a folder that is mounted in it", async () => {
    const base = mkdtempSync(join(tmpdir(), "creel-remove-"));
    const [host, top, target] = [join(base, "host"), join(base, "top"), join(base, "top/a b")];
    for (const dir of [host, target]) mkdirSync(dir, { recursive: true });
    writeFileSync(join(host, "file"), "kept");
    symlinkSync(base, join(base, "link"));
    symlinkSync(host, join(top, "link"));
    execFileSync("mount", ["--bind", host, target]);
    try {
      for (const path of [top, target, join(base, "link/top")]) {
        assert.throws(() => removeTreeSync(path), /something is mounted on .*top\/a b/);
        await assert.rejects(removeTree(path), /something is mounted/);
      }
    } finally {
      execFileSync("umount", [target]);
    }
    await removeTree(top);
    assert.deepEqual([existsSync(top), readdirSync(host)], [false, ["file"]]);
    removeTreeSync(join(top, "missing"));
    removeTreeSync(base);
  });
});
