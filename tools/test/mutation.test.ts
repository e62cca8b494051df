import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { KNOWN_MUTANT, MODULES } from "../src/mutation/modules.ts";
import { type Mutant, scoreOf } from "../src/mutation/results.ts";
import { rangesOf } from "../src/mutation/stryker.ts";
import { root } from "../src/root.ts";

describe("mutation testing", () => {
  it("lists only code and tests that exist", () => {
    for (const { sources, tests } of [...Object.values(MODULES), KNOWN_MUTANT]) {
      for (const source of sources) assert.ok(rangesOf(root, source).length > 0, source);
      for (const path of tests) assert.ok(existsSync(join(root, path)), path);
    }
    assert.throws(() => rangesOf(root, "tools/src/root.ts#renamed"), /does not declare renamed/);
  });

  it("covers every file of the roles", () => {
    const covered = Object.values(MODULES).flatMap(({ sources }) => sources);
    const files = readdirSync(join(root, "api/src/roles")).map((name) => `api/src/roles/${name}`);
    assert.deepEqual(
      files.filter((path) => !covered.includes(path)),
      [],
    );
  });

  it("counts neither a timeout as caught nor the mutant of a message at all", () => {
    const location = { start: { line: 2, column: 5 }, end: { line: 2, column: 10 } };
    const mutants = ["Killed", "Survived", "Timeout", "Ignored"].map(
      (status): Mutant => ({ status, replacement: "true", location }),
    );
    assert.deepEqual(scoreOf({ files: { "a.ts": { source: "\nif (a < b) f();", mutants } } }), {
      mutants: 3,
      caught: 1,
      survivors: ["a.ts:2: a < b → true", "a.ts:2: a < b → true (Timeout)"],
    });
  });
});
