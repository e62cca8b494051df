// Sends directory trees through every path that carries files, and compares the result with the source or a reference.
import { TIMEOUT_MS, TreeFixture } from "../../src/trees/fixture.ts";
import { createRealTree } from "../../src/trees/real-tree.ts";
import { createRandomTree } from "../../src/trees/trees.ts";
import { archiveCases } from "./archives.ts";
import { clientCases } from "./clients.ts";
import { dockerdCases } from "./dockerd.ts";
import { layerCases } from "./layers.ts";
import { volumeCases } from "./volumes.ts";

for (const [name, create] of Object.entries({ random: createRandomTree, real: createRealTree })) {
  for (const driver of ["overlay2", "btrfs", "vfs"]) {
    const isQuick = name === "random" && driver === "overlay2";
    describe(`a ${name} tree with ${driver}${isQuick ? "" : " [long]"}`, function () {
      this.timeout(TIMEOUT_MS);
      const trees = new TreeFixture(create, {
        flags: ["--storage-driver", driver],
        // a separate disk, since a standby copy requires a share of the disk to be free
        disk: { kind: driver === "btrfs" ? "btrfs" : "ext4", megabytes: name === "real" ? 16_000 : 3_000 },
      });
      layerCases(trees);
      // these do not depend on the driver
      if (driver !== "overlay2") return;
      archiveCases(trees, { rareFormats: name === "random" });
      clientCases(trees);
      dockerdCases(trees);
      volumeCases(trees);
    });
  }
}
