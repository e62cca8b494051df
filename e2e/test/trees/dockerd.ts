import { join } from "node:path";
import { busyboxImage } from "../../src/images/images.ts";
import { NodeDockerd } from "../../src/servers/dockerd.ts";
import { patient, type TreeFixture } from "../../src/trees/fixture.ts";
import { assertSameTree, changeTree, readTree, type Tree, unpackWithGnuTar } from "../../src/trees/trees.ts";

/** dockerd sets times before 1970 to 0, and does not unescape the names of xattrs. */
function normalized(tree: Tree): Tree {
  return Object.fromEntries(
    Object.entries(tree).map(([path, file]) => [
      path,
      { ...file, time: Math.max(0, Number(file.time)), xattrs: String(file.xattrs).replace("%3D", "=") },
    ]),
  );
}

/** Archives from and to dockerd. */
export function dockerdCases(trees: TreeFixture): void {
  describe("beside dockerd [long]", () => {
    let dockerd: NodeDockerd;
    before(async () => {
      dockerd = await new NodeDockerd(trees.lab).start(await busyboxImage());
    });
    after(() => dockerd.stop());

    for (const writer of ["creel", "dockerd"]) {
      it(`is the same in both from layers that ${writer} wrote`, async () => {
        const [ours, theirs] = [trees.docker(), patient(dockerd.cli)];
        const [from, to] = writer === "creel" ? [ours, theirs] : [theirs, ours];
        await from.ok("commit", (await trees.filled(from)).id, writer);
        const { id, dir } = await trees.start(writer, "node1", from);
        changeTree(dir, 1);
        await from.ok("commit", id, writer);
        await from.ok("rm", "-f", ...(await from.ok("ps", "-q")).split("\n"));
        await trees.transfer(writer, from, to);
        // in dockerd, files inherit the default ACL of their directory
        assertSameTree(
          normalized(await trees.treeOf(writer)),
          normalized(await trees.treeOf(writer, "node1", theirs)),
          ["acls"],
        );
      });
    }

    it("unpacks like GNU tar from dockerd's export", async () => {
      const dir = trees.scratch();
      const archive = join(dir, "export.tar");
      const { id } = await trees.filled(dockerd.cli);
      await dockerd.ok("export", "-o", archive, id);
      await dockerd.ok("rm", "-f", id);
      unpackWithGnuTar(archive, dir);
      await trees.docker().ok("import", archive, "imported");
      assertSameTree(await trees.treeOf("imported"), readTree(join(dir, "t")));
    });
  });
}
