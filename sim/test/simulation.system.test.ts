import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { simulate } from "../src/run.ts";
import { scenarios } from "../src/scenarios/mod.ts";

describe("a simulation", () => {
  it("has the same trace for the same seed, and another one for another seed", async () => {
    const [first, repeated, other] = [await simulate(5, 1), await simulate(5, 1), await simulate(6, 1)];
    assert.equal(first.failure, undefined);
    assert.ok(first.entries > 50 && first.acknowledged > 0, `${first.entries} entries`);
    assert.deepEqual(repeated.trace, first.trace);
    assert.equal(repeated.digest, first.digest);
    assert.notEqual(other.digest, first.digest);
  });

  const subjects = {
    "": "commands acknowledged under faults",
    "--releases": "good releases completed under faults, bad releases stopped under faults",
    "--failover": "automatic failovers from a lost node, failovers without loss",
  };
  for (const [flag, subject] of Object.entries(subjects))
    it(`fails although its checks pass, if it never reaches ${subject}`, () => {
      const args = [join(import.meta.dirname, "../src/main.ts"), "--seed=4", "--minutes=0", flag].filter(
        Boolean,
      );
      const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
      assert.match(
        stdout,
        new RegExp(`^never reached: .*${subject}\\..*\n1 passing .*\n1 failing$`, "m"),
        stdout + stderr,
      );
      assert.equal(status, 1);
    });
});

describe("scenarios", () => {
  for (const { name, run } of scenarios) {
    it(name, async () => {
      const world = await run();
      assert.equal(world.failure, undefined, world.trace.lines.slice(-40).join("\n"));
    });
  }
});
