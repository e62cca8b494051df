import { join } from "node:path";
import { PYTHON } from "../../src/images/python.ts";
import type { TreeFixture } from "../../src/trees/fixture.ts";
import { ALL_METADATA, assertSameTree, readTree, run, unpackWithGnuTar } from "../../src/trees/trees.ts";

const TARFILE = `import sys, tarfile
with tarfile.open(sys.argv[2], "w", format=getattr(tarfile, sys.argv[1])) as archive: archive.add(sys.argv[3])`;

/** bsdtar 3.6 writes wrong names for sparse files whose long paths are not UTF-8. */
const BSDTAR = ["bsdtar", "--no-read-sparse"];

/** Commands that take an archive and a directory. */
const WRITERS: Record<string, string[]> = {
  "GNU tar's gnu format": ["tar", "--format=gnu", "-cSf"],
  "bsdtar's pax format": [...BSDTAR, "--format=pax", "-cf"],
  "Python's pax format": [PYTHON, "-c", TARFILE, "PAX_FORMAT"],
};
const RARE_WRITERS: Record<string, string[]> = {
  "GNU tar's sparse format 0.0 [long]": ["tar", ...ALL_METADATA, "--sparse-version=0.0", "-cf"],
  "GNU tar's sparse format 0.1 [long]": ["tar", ...ALL_METADATA, "--sparse-version=0.1", "-cf"],
  "bsdtar's default format [long]": [...BSDTAR, "-cf"],
  "Python's gnu format [long]": [PYTHON, "-c", TARFILE, "GNU_FORMAT"],
};

/** Archives that other programs write. */
export function archiveCases(trees: TreeFixture, { rareFormats }: { rareFormats: boolean }): void {
  for (const [name, command] of Object.entries({ ...WRITERS, ...(rareFormats && RARE_WRITERS) })) {
    it(`unpacks like GNU tar from ${name}`, async () => {
      const dir = trees.scratch();
      const archive = join(dir, "t.tar");
      run("env", "-C", trees.context, ...command, archive, "t");
      unpackWithGnuTar(archive, dir);
      const { id, dir: unpacked } = await trees.start("busybox");
      run("sh", "-c", 'docker -H "unix://$1" cp - "$2:/" < "$0"', archive, trees.lab.socket("node1"), id);
      assertSameTree(readTree(unpacked), readTree(join(dir, "t")));
    });
  }
}
