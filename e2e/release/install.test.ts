import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";

describe("npm install -g git+file://…", function () {
  this.timeout(5_400_000);
  const dir = mkdtempSync(join(tmpdir(), "ce-git-"));
  after(() => rmSync(dir, { recursive: true, force: true }));

  it("compiles Creel, which makes a cluster without the repository", () => {
    const repository = join(dir, "creel.git");
    execFileSync("git", ["clone", "--quiet", "--bare", root, repository]);
    execFileSync(
      "npm",
      ["install", "-g", "--allow-git=all", "--prefix", join(dir, "prefix"), `git+file://${repository}`],
      {
        cwd: dir,
        stdio: "inherit",
      },
    );
    rmSync(repository, { recursive: true });
    const env = { HOME: dir, PATH: "/usr/sbin:/usr/bin:/sbin:/bin" };
    const creel = (...args: string[]) =>
      execFileSync(join(dir, "prefix/bin/creel"), args, { env, cwd: dir, encoding: "utf8" });
    creel("cluster", "up", "compiled", "--nodes", "2", "--dir", join(dir, "lab"));
    try {
      assert.equal(creel("-c", "compiled", "node", "ls", "--format", "{{.Status}}"), "Ready\nReady\n");
    } finally {
      creel("cluster", "down", "compiled");
    }
  });
});
