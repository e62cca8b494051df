import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { patient, type TreeFixture } from "../../src/trees/fixture.ts";
import {
  ALL_METADATA,
  assertSameTree,
  changeTree,
  readTree,
  run,
  unpackWithGnuTar,
} from "../../src/trees/trees.ts";

/** Tests of the code paths that write and unpack layers. */
export function layerCases(trees: TreeFixture): void {
  it("is the same after ADD, COPY --from and the copy to another node", async () => {
    const context = trees.scratch();
    run("tar", "-cSf", join(context, "t.tgz"), "-I", "gzip -1", ...ALL_METADATA, "-C", trees.context, "t");
    writeFileSync(
      join(context, "Dockerfile"),
      "FROM scratch\nADD t.tgz /\nFROM busybox\nCOPY --from=0 /t /t\n",
    );
    await patient(creel(trees.lab)).ok("build", "-t", "built", context);
    assertSameTree(await trees.treeOf("built"), trees.expected);
    await trees.deploy("built");
    assertSameTree(readTree(await trees.taskDir("node2")), trees.expected);
  });

  it("keeps deletions and type changes through commit, save and load", async () => {
    await trees.docker().ok("commit", (await trees.filled()).id, "changed");
    let expected = trees.expected;
    for (const round of [1, 2]) {
      const { id, dir } = await trees.start("changed");
      assertSameTree(readTree(dir), expected);
      changeTree(dir, round);
      expected = readTree(dir);
      await trees.docker().ok("commit", id, "changed");
    }
    await trees.transfer("changed", trees.docker(), trees.docker("node2"));
    assertSameTree(await trees.treeOf("changed", "node2"), expected);
  });

  it("is the same after export, in GNU tar and after import, push and pull", async () => {
    const dir = trees.scratch();
    const archive = join(dir, "export.tar");
    await trees.docker().ok("export", "-o", archive, (await trees.filled()).id);
    unpackWithGnuTar(archive, dir);
    assertSameTree(readTree(join(dir, "t")), trees.expected);

    await TestRegistry.start(trees.lab);
    const image = "127.0.0.1:5000/imported";
    await trees.docker().ok("import", archive, image);
    assertSameTree(await trees.treeOf(image), trees.expected);
    await trees.docker().ok("push", image);
    await trees.clear("node1");
    assert.match(await trees.docker().ok("pull", image), /Pull complete/);
    assertSameTree(await trees.treeOf(image), trees.expected);
  });
}
