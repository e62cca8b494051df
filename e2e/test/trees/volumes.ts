import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { useNewestRestic } from "../../src/servers/storage-servers.ts";
import { patient, TIMEOUT_MS, type TreeFixture } from "../../src/trees/fixture.ts";
import { assertSameTree, changeTree, readTree } from "../../src/trees/trees.ts";
import { until } from "../../src/wait.ts";

type ClusterVolume = { Name: string; Standby?: { At: string } };

/** Tests of the code paths that transfer a volume's files. */
export function volumeCases(trees: TreeFixture): void {
  const ok = (...args: string[]) => patient(creel(trees.lab)).ok(...args);
  const dataOf = (node: string, volume: string) => join(trees.lab.dir, node, "data/volumes", volume, "_data");
  async function untilVolume(name: string, test: (volume: ClusterVolume) => boolean): Promise<void> {
    const list = () => trees.lab.rest("node1").get<ClusterVolume[]>("/creel/volumes");
    await until(
      name,
      async () => (await list()).some((each) => each.Name === name && test(each)),
      TIMEOUT_MS,
      200,
    );
  }

  /** Fills a volume from an image on node1, starts a service with it, and moves both to node2. */
  async function fillAndMove(name: string, ...options: string[]): Promise<void> {
    await trees.docker().ok("commit", (await trees.filled()).id, "filled");
    await trees
      .docker()
      .ok("run", "--rm", "--pull=never", "--network=none", "-v", `${name}:/t`, "filled", "true");
    assertSameTree(readTree(dataOf("node1", name)), trees.expected);
    await untilVolume(name, () => true);
    const mount = `--mount=type=volume,source=${name},target=/t`;
    await ok(
      "service",
      "create",
      "-q",
      "--init",
      "--name",
      name,
      mount,
      ...options,
      "busybox",
      "sleep",
      "9999",
    );
    await ok("volume", "move", name, "node2");
    assertSameTree(readTree(dataOf("node2", name)), trees.expected);
  }

  it("is the same in a new volume and after a move", () => fillAndMove("moved"));

  it("is the same after a backup and a restore [long]", async () => {
    useNewestRestic(trees.lab, "node1", "node2");
    await fillAndMove("saved");
    await new FolderRepository(trees.lab).init();
    await ok("backup", "run", "saved");
    await ok("backup", "restore", "saved", "--to", "restored", "--node", "node1");
    // restic fills the holes that follow data in the same chunk
    assertSameTree(readTree(dataOf("node1", "restored")), trees.expected, ["sparse"]);
  });

  it("is the same in a standby copy that has followed changes [long]", async () => {
    await fillAndMove("copied", "--label=creel.standby=10s");
    for (const round of [1, 2, 3]) {
      changeTree(dataOf("node2", "copied"), round);
      const now = Date.now();
      await untilVolume("copied", ({ Standby }) => Date.parse(Standby?.At ?? "") > now);
    }
    const expected = readTree(dataOf("node2", "copied"));
    await trees.lab.kill("node2");
    try {
      await ok("backup", "restore", "--lost");
      assertSameTree(readTree(dataOf("node1", "copied")), expected);
    } finally {
      await trees.lab.restart("node2");
      takeOffline(trees.lab);
      await nodeState(trees.lab, "node1", "node2", "ready");
    }
  });
}
