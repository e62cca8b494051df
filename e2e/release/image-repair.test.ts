import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { creel } from "../src/clients/cli.ts";
import { TreeFixture } from "../src/trees/fixture.ts";
import { assertSameTree, createTextTree, readTree, run } from "../src/trees/trees.ts";
import { until } from "../src/wait.ts";
import { install, useRelease } from "./releases.ts";

for (const driver of ["overlay2", "vfs"]) {
  describe(`images that 0.5.0 unpacked with ${driver}`, () => {
    const installation = useRelease("a8cea428");
    const trees = new TreeFixture(createTextTree, { installation, flags: ["--storage-driver", driver] });

    it("are repaired by the upgrade, which names the services to restart", async () => {
      const cli = creel(trees.lab);
      const status = async () => (await cli.run(["status"])).stdout;
      const context = trees.scratch();
      run("tar", "-cSf", join(context, "t.tar"), "-C", trees.context, "t");
      writeFileSync(join(context, "Dockerfile"), "FROM busybox\nADD t.tar /\n");
      const assertWhole = (tree: typeof trees.expected) =>
        assertSameTree(tree, trees.expected, ["owner", "time", "xattrs", "acls", "capabilities"]);
      await cli.ok("build", "-t", "added", context);
      await assert.rejects(trees.treeOf("added").then(assertWhole), /"d" instead of "-"/);
      await cli.ok("build", "-t", "copied", trees.context);
      await trees.deploy("copied");
      const task = await trees.taskDir("node2");
      const damaged = readTree(task);
      assert.throws(() => assertWhole(damaged), /"d" instead of "-"/);
      await trees.start("copied");

      // The cached step is not reused, and the old node unpacks the new archive.
      await install(trees.lab, "node1", root, "creeld", "engine");
      await cli.ok("build", "-t", "added", context);
      await trees.transfer("added", trees.docker(), trees.docker("node2"));
      assertWhole(await trees.treeOf("added", "node2"));

      await install(trees.lab, "node2", root, "creeld", "engine");
      await until("status names the service", async () =>
        /app lacks files of its image/.test(await status()),
      );
      assertWhole(await trees.treeOf(await cli.ok("image", "inspect", "-f", "{{.Id}}", "copied"), "node2"));
      assertSameTree(readTree(task), damaged);
      assert.match(await trees.docker("node2").ok("info", "-f", "{{.Warnings}}"), /lacks files/);
      // The layer was intact on the node that built it.
      assert.doesNotMatch(await trees.docker().ok("info", "-f", "{{.Warnings}}"), /lacks files/);

      await cli.ok("service", "update", "--force", "app");
      assertWhole(readTree(await trees.taskDir("node2")));
      await until("the problem is gone", async () => !/lacks files/.test(await status()));
    });
  });
}
