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

  it("are retired only once their kept copies are given up", async () => {
    const { lab } = fixture;
    const cli = creel(lab);
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const composeFile = (mounts: Record<string, string>): string => {
      const volumes = Object.entries(mounts).map((mount) => mount.join(":"));
      const db = { ...SLEEPER, volumes, deploy: { labels: { "creel.standby": "10s" } } };
      return JSON.stringify({ services: { db }, volumes: { data: {}, old: {} } });
    };
    const project = new Project(lab, "shop").write({ "compose.yaml": composeFile({ data: "/data" }) });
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
    assert.match(stderr, new RegExp(`cannot be retired: its kept copies .*${copy.ID} of shop_data`));

    await cli.ok("volume", "kept", "--remove", copy.ID);
    await cli.ok("node", "retire", "--yes", copy.Node);
    assert.equal(await sh("cat /data/table"), "after");

    // a volume that the service has dropped is in no backup either
    const last = copy.Node === "node2" ? "node3" : "node2";
    project.write({ "compose.yaml": composeFile({ data: "/data", old: "/old" }) });
    await project.ok("up", "--now");
    await until("the second volume", () => project.sh("db", "echo only here | tee /old/file"));
    project.write({ "compose.yaml": composeFile({ data: "/data" }) });
    await project.ok("up", "--now", "--accept-loss", "data:old:none");
    await until("its record", async () => (await keptCopies(lab)).some(({ Reason }) => Reason === "dropped"));
    assert.match((await cli.fails("node", "retire", "--yes", last)).stderr, /its kept copies .* of shop_old/);
    assert.match(
      await cli.ok("node", "retire", "--yes", "--leave-kept-copies", last),
      /stay on the machine.* of shop_old/,
    );
    assert.equal(await until("the moved data", () => project.sh("db", "cat /data/table")), "after");
  });
});
