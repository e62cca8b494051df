import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const creel = join(import.meta.dirname, "../../bin/creel");

describe("completion in shells", () => {
  for (const shell of ["bash", "zsh", "fish"]) {
    it(`prints a script that ${shell} can read`, () => {
      const { stdout, status } = spawnSync(creel, ["completion", shell], { encoding: "utf8" });
      assert.equal(status, 0);
      assert.match(stdout, /__complete/);
      assert.doesNotMatch(stdout, /\\\$/);
      const dir = mkdtempSync(join(tmpdir(), "creel-cli-"));
      writeFileSync(join(dir, "script"), stdout);
      const check = spawnSync(shell, ["-n", join(dir, "script")], { encoding: "utf8" });
      rmSync(dir, { recursive: true, force: true });
      assert.ifError(check.error);
      assert.equal(check.status, 0, check.stderr);
    });
  }
  it("works in bash, with words that contain a colon", () => {
    const dir = mkdtempSync(join(tmpdir(), "creel-cli-"));
    const script = `
      creel() { ${creel} "$@"; }
      source <(creel completion bash)
      try() { COMP_LINE=$1 COMP_POINT=\${#1}; _creel; echo "\${COMPREPLY[*]}"; }
      try "creel service r"
      try "creel context use d"`;
    const env = { ...process.env, DOCKER_CONFIG: dir };
    const { stdout, stderr } = spawnSync("bash", ["-c", script], { encoding: "utf8", env });
    rmSync(dir, { recursive: true, force: true });
    assert.equal(stdout, "restart rm rollback\ndefault\n", stderr);
  });
});
