import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { countTests, failuresIn } from "../src/results.ts";
import { root } from "../src/root.ts";

const MOCHA = `
  networks
    ✔ are created
    1) are removed

  5 passing (2s)
  2 failing

  1) networks
       are removed:
     AssertionError: 1 !== 2
      at check (file:///src/e2e/src/docker.ts:10:3)
      at async Context.<anonymous> (file:///src/e2e/test/networks.test.ts:24:5)

  2) "before all" hook in "volumes":
     Error: Timeout of 2000ms exceeded. (/src/e2e/test/volumes.test.ts)
`;

const CARGO = `
running 3 tests
failures:
    lifecycle::starts

test result: FAILED. 2 passed; 1 failed; 0 ignored; 0 measured; 0 filtered out; finished in 20.63s

error: test failed, to rerun pass \`-p creel-shim --test shim\`
test result: ok. 47 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 22.71s

error: 1 target failed:
    \`-p creel-shim --test shim\`
`;

describe("results of test runners", () => {
  it("are counted", () => {
    assert.deepEqual(countTests(MOCHA), { passed: 5, failed: 2 });
    assert.deepEqual(countTests(CARGO), { passed: 49, failed: 1 });
    assert.equal(countTests("Checked 10 files"), undefined);
  });

  it("name the file of a failure whose stack does not", () => {
    const dir = mkdtempSync(join(tmpdir(), "creel-results-"));
    try {
      const file = join(dir, "socket.test.ts");
      writeFileSync(
        file,
        `it("fails", (done) => { process.getBuiltinModule("net").connect("${dir}/none").on("error", done); });`,
      );
      const mocha = [
        "node_modules/mocha/bin/mocha.js",
        "--reporter",
        join(root, "tools/src/reporter.cjs"),
        file,
      ];
      assert.ok(
        failuresIn(spawnSync(process.execPath, mocha, { cwd: root, encoding: "utf8" }).stdout).includes(file),
      );
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  it("list the failures", () => {
    assert.match(failuresIn(CARGO), /^failures:\n {4}lifecycle::starts/);
  });
});
