import assert from "node:assert/strict";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { SLEEPER, standbyRefreshed } from "../../src/faults/disk-faults.ts";
import { keptCopies } from "../../src/faults/snapshots.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

describe("the nodes of a service with a standby copy", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 3, managers: 1 });

  it("are retired only once the copy from before a wipe is given up", async () => {
    const { lab } = fixture;
    const cli = creel(lab);
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const db = { ...SLEEPER, volumes: ["data:/data"], deploy: { labels: { "creel.standby": "10s" } } };
    const project = new Project(lab, "shop").write({
      "compose.yaml": JSON.stringify({ services: { db }, volumes: { data: {} } }),
    });
    async function sh(script: string): Promise<string> {
      const output = await until(script, () => project.sh("db", script));
      await standbyRefreshed(lab, "node1", "shop_data");
      return output;
    }
    await cli.ok("node", "update", "--availability=pause", "node1");
    await project.ok("up", "--now");
    await sh("seq 1000 | tee /data/table");
    await sh("rm -v /data/table");
    const [copy = assert.fail("no copy is kept")] = await keptCopies(lab);
    await sh("echo after | tee /data/table");
    await cli.ok("node", "update", "--availability=active", "node1");

    const { stderr } = await cli.fails("node", "retire", "--yes", copy.Node);
    assert.match(stderr, new RegExp(`cannot be retired: it has the kept copy ${copy.ID} of shop_data`));

    await cli.ok("volume", "kept", "--remove", copy.ID);
    await cli.ok("node", "retire", "--yes", copy.Node);
    assert.equal(await sh("cat /data/table"), "after");
    await cli.ok("node", "retire", "--yes", copy.Node === "node2" ? "node3" : "node2");
    assert.equal(await until("the moved data", () => project.sh("db", "cat /data/table")), "after");
  });
});
