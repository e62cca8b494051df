import assert from "node:assert/strict";
import { isAvailable } from "../src/testing/availability.ts";
import type { PackageName } from "../src/testing/packages.ts";
import { declaredPrograms } from "../src/testing/programs.ts";
import { runStage } from "../src/testing/run.ts";
import { Sandbox } from "../src/testing/sandbox.ts";

async function succeeds(script: string, needs: PackageName[], canMount: boolean) {
  const sandbox = new Sandbox(canMount);
  try {
    const stage = { name: "a", area: "a", command: ["sh", "-ec", script], needs };
    return (await runStage(sandbox.wrap(stage))).failed === 0;
  } finally {
    sandbox.remove();
  }
}

// Without dpkg, nothing says which package a program belongs to.
if (declaredPrograms([]))
  describe("the programs of a test stage", () => {
    before(() => assert.ok(["rsync", "nats"].every(isAvailable)));

    for (const canMount of [true, false])
      it(`are the base system's and the declared ones, ${canMount ? "with" : "without"} root`, async () => {
        assert.ok(
          await succeeds("git --version; cc --version; node -v; which tar; awk BEGIN{}", [], canMount),
        );
        for (const [need, script] of [
          ["rsync", "rsync --version"],
          ["nats", "nats-server -v"],
        ] as const) {
          assert.equal(await succeeds(script, [need], canMount), true, script);
          assert.equal(await succeeds(script, [], canMount), false, script);
        }
      });

    it("do not include an undeclared one that is called by its absolute path", async () => {
      assert.equal(await succeeds("/bin/rsync --version", ["rsync"], true), true);
      assert.equal(await succeeds("/bin/rsync --version", [], true), false);
    });
  });
