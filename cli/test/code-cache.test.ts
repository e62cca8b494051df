import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { cacheFile, compileCached } from "../src/launcher/code-cache.ts";

describe("the client's bytecode cache", () => {
  let dir: string;
  let bundle: string;
  let cache: string;

  /** Runs the bundle, and returns the name that it requires and whether the cache was used. */
  function start(): [string, boolean] {
    const { run, save, isCached } = compileCached(bundle, cache);
    let required = "";
    run(((name: string) => (required = name)) as NodeJS.Require);
    save();
    return [required, isCached];
  }

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-code-cache-"));
    [bundle, cache] = [join(dir, "program.cjs"), join(dir, "cache/up")];
    writeFileSync(bundle, 'require("old")');
    assert.deepEqual(start(), ["old", false]);
  });
  afterEach(() => removeTreeSync(dir));

  it("is used from the second run, and no longer written after the third", () => {
    assert.deepEqual(start(), ["old", true]);
    start();
    const { ino } = statSync(cache);
    assert.deepEqual(start(), ["old", true]);
    assert.equal(statSync(cache).ino, ino);
  });

  it("is replaced when the source changes but keeps its length", () => {
    writeFileSync(bundle, 'require("new")');
    assert.deepEqual(start(), ["new", false]);
    assert.deepEqual(start(), ["new", true]);
  });

  it("is replaced when it is damaged", () => {
    const data = readFileSync(cache);
    for (const damaged of ["", data.subarray(0, 50), Buffer.from(data).fill(7, 60)]) {
      writeFileSync(cache, damaged);
      assert.deepEqual(start(), ["old", false]);
      assert.deepEqual(start(), ["old", true]);
    }
  });

  it("is ignored if others can write to it", function () {
    if (process.platform === "win32") this.skip();
    chmodSync(cache, 0o666);
    assert.deepEqual(start(), ["old", false]);
  });

  it("does not fail a command if it cannot be written", () => {
    cache = join(bundle, "up");
    assert.deepEqual(start(), ["old", false]);
  });

  it("is in the user's cache directory, unless it is disabled", () => {
    assert.equal(dirname(cacheFile(bundle, ["up"], { HOME: dir }) ?? ""), join(dir, ".cache/creel"));
    assert.equal(cacheFile(bundle, ["up"], { HOME: dir, NODE_DISABLE_COMPILE_CACHE: "1" }), undefined);
    assert.equal(cacheFile(bundle, ["up"], {}), undefined);
  });
});
