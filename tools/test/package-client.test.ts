import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { extractSync } from "tar";
import { root } from "../src/root.ts";

describe("npm run package:client", () => {
  let dir: string;
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-client-"));
  });
  after(() => rmSync(dir, { recursive: true }));

  it("makes a working client with no program on the PATH", () => {
    const node = (...args: string[]): string =>
      execFileSync(process.execPath, args, { env: { PATH: dir }, encoding: "utf8" }).trim();
    extractSync({ file: node(join(root, "tools/setup.mjs"), "package-client", "--out", dir), cwd: dir });
    const { bin, version, scripts, dependencies, os } = JSON.parse(
      readFileSync(join(dir, "package/package.json"), "utf8"),
    );
    assert.deepEqual([scripts, dependencies, os], [undefined, undefined, undefined]);
    assert.equal(node(join(dir, "package", bin.creel), "--version"), `Creel version ${version}`);
  });
});
