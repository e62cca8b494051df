import assert from "node:assert/strict";
import { mkdtempDisposable, open, readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { rotate } from "../src/data-root/log-rotation.ts";

describe("the rotation of a log", () => {
  it("retains the tail, while the writer continues with the same descriptor", async () => {
    await using dir = await mkdtempDisposable(join(tmpdir(), "creel-log-"));
    const path = join(dir.path, "engine.log");
    await rotate(path, 8);
    await using writer = await open(path, "a");
    for (const lines of ["one\n", "two\nsix\n", "ten\n"]) {
      await writer.write(lines);
      await rotate(path, 8);
    }
    assert.equal(await readFile(`${path}.1`, "utf8"), "two\nsix\n");
    assert.equal(await readFile(path, "utf8"), "ten\n");
  });
});
