import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../src/root.ts";

describe("the version in package.json", () => {
  it("is also that of the native programs, which cargo cannot read from there", () => {
    const read = (path: string) => readFileSync(join(root, path), "utf8");
    const native = /^version = "(.*)"$/m.exec(read("Cargo.toml"))?.[1];
    assert.equal(native, JSON.parse(read("package.json")).version);
  });
});
