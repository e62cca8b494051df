import assert from "node:assert/strict";
import { nearest } from "../src/text/mod.ts";

describe("the nearest known word", () => {
  it("completes a short word, but ignores dissimilar words", () => {
    assert.equal(nearest("tmp", ["bind", "tmpfs"]), "tmpfs");
    assert.equal(nearest("uid", ["url"]), undefined);
  });
});
