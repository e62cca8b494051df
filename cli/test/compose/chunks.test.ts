import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { Values } from "../../src/compose/convert/bind-mounts.ts";
import { chunksOf, isInFixedChunks } from "../../src/compose/paths/chunks.ts";

describe("the chunks of uploaded files", () => {
  const data = createHash("shake128", { outputLength: 6 << 20 }).digest();

  it("add up to the data, and are at most 512 KiB", () => {
    for (const each of [data, Buffer.alloc(2 << 20), Buffer.from("x"), Buffer.alloc(0)]) {
      assert.ok(Buffer.concat(chunksOf(each)).equals(each));
      assert.ok(chunksOf(each).every(({ length }) => length > 0 && length <= 512 << 10));
    }
  });

  it("stay the same except where bytes were inserted", () => {
    const values = new Values("shop");
    const before = values.addParts(data);
    for (const at of [0, 1_000_000, data.length]) {
      const edited = Buffer.concat([data.subarray(0, at), Buffer.from("new"), data.subarray(at)]);
      assert.equal(values.addParts(edited).filter((id) => !before.includes(id)).length, 1);
    }
  });

  it("of an older client are recognized, so that unchanged files restart nothing", () => {
    const values = new Values("shop");
    const ids = [values.add(data.subarray(0, 512 << 10)), values.add(data.subarray(512 << 10, 600_000))];
    assert.ok(isInFixedChunks(data.subarray(0, 600_000), ids));
    assert.ok(!isInFixedChunks(data.subarray(0, 600_001), ids));
    assert.ok(!isInFixedChunks(data.subarray(0, 600_000), ids.slice(0, 1)));
  });
});
