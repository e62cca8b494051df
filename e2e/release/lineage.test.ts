import assert from "node:assert/strict";
import { globSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { root } from "../../tools/src/root.ts";
import { creel } from "../src/clients/cli.ts";
import { FolderRepository } from "../src/database/backups.ts";
import { standbyRefreshed } from "../src/faults/disk-faults.ts";
import { followAdvice, keptCopies, reported, returnToSnapshot } from "../src/faults/snapshots.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { takeOffline } from "../src/lab/offline.ts";
import { startLab } from "../src/lab/temporary-lab.ts";
import { until } from "../src/wait.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

describe("the copies of 0.6.0", function () {
  const previous = useRelease(RELEASES["0.6.0"]);
  this.timeout(1_800_000);
  let lab: Lab;
  let remove: () => Promise<void>;
  beforeEach(async () => {
    ({ lab, remove } = await startLab({
      nodes: 2,
      managers: 1,
      diskMegabytes: 2_000,
      installation: previous,
    }));
  });
  afterEach(() => remove());

  for (const order of [
    ["node1", "node2"],
    ["node2", "node1"],
  ])
    it(`get a lineage without a full copy, with ${order[0]} upgraded first`, async () => {
      const cli = creel(lab);
      const sh = (script: string) =>
        until(script, () => cli.ok("exec", "db", "sh", "-c", `${script}; echo .`), 240_000);
      const write = async (row: number) => {
        await sh(`echo ${row} >> /data/table`);
        await standbyRefreshed(lab, "node1", "data");
        await cli.ok("backup", "run", "data");
      };
      const copiedInode = () =>
        statSync(globSync(join(lab.dir, "node1/data/backups/standby/*/*/0/_data/unchanged"))[0] ?? "").ino;
      takeOffline(lab);
      await Promise.all([loadEverywhere(lab, [await busyboxImage()]), new FolderRepository(lab).init()]);
      await cli.ok("node", "update", "--availability=pause", "node1");
      const flags = ["--name=db", "--init", "--label=creel.standby=10s", "--mount=src=data,dst=/data"];
      await cli.ok("service", "create", "-d", ...flags, "--no-resolve-image", "busybox", "sleep", "9999");
      await sh("echo x > /data/unchanged");
      await cli.ok("node", "update", "--availability=active", "node1");
      await write(1);
      await write(2);
      const inode = await until("the copy", async () => copiedInode());
      for (const [i, node] of order.entries()) {
        await install(lab, node, root, "creeld", "engine");
        await write(3 + i);
      }
      assert.equal(await until("the copy", async () => copiedInode()), inode);
      assert.deepEqual([await keptCopies(lab), await reported(lab, "older-data")], [[], []]);

      lab.disk("node2").snapshot();
      await write(5);
      await returnToSnapshot(lab, "node2");
      await followAdvice(lab, "older-data", "backup restore");
      assert.equal(await sh("cat /data/table"), "1\n2\n3\n4\n5\n.");
    });
});
