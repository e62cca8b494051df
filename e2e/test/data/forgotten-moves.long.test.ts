import assert from "node:assert/strict";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { SLEEPER } from "../../src/faults/disk-faults.ts";
import { reported, returnToSnapshot } from "../../src/faults/snapshots.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 240_000;

describe("a manager that returns from a snapshot", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 3, managers: 1, diskMegabytes: 2_000 });

  it("points to the data that was moved or promoted since, and refuses to restore older data in its place", async () => {
    const { lab } = fixture;
    const cli = creel(lab);
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    await new FolderRepository(lab).init();
    const project = new Project(lab, "shop");
    const placement = { constraints: ["node.role==worker"] };
    const services = {
      moved: { ...SLEEPER, volumes: ["moved:/data"], deploy: { placement } },
      promoted: {
        ...SLEEPER,
        volumes: ["promoted:/data"],
        deploy: { placement, labels: { "creel.standby": "1h" } },
      },
    };
    project.write({ "compose.yaml": JSON.stringify({ services, volumes: { moved: {}, promoted: {} } }) });
    const sh = (service: string, script: string) =>
      until(script, () => project.ok("stack", "exec", service, "sh", "-c", `${script}; echo .`), WAIT_MS);
    await cli.ok("node", "update", "--availability=pause", "node3");
    await project.ok("up", "--now");
    for (const name of Object.keys(services)) await sh(name, "echo 1 > /data/table");
    await cli.ok("node", "update", "--availability=active", "node3");
    await cli.ok("backup", "run");
    lab.disk("node1").snapshot();
    await until("a promotion", () => cli.ok("failover", "promote", "shop_promoted"), WAIT_MS, 2_000);
    await cli.ok("volume", "move", "shop_moved", "node3");
    await cli.ok("backup", "run");
    for (const name of Object.keys(services)) await sh(name, "echo 2 >> /data/table");
    await returnToSnapshot(lab, "node1");

    for (const [name, kind, ...options] of [
      ["moved", "replicas-missing"],
      ["promoted", "older-data", "--snapshot=newer"],
    ] as const) {
      const advice = `creel volume adopt shop_${name} node3`;
      await until(advice, async () => (await reported(lab, kind)).join().includes(advice), WAIT_MS);
      const { code, stderr } = await cli.run(["backup", "restore", `shop_${name}`, ...options]);
      assert.ok(code !== 0 && stderr.includes(advice), stderr);
      const mustStop = stderr.includes("scale its services to 0");
      if (mustStop) await cli.ok("service", "scale", `shop_${name}=0`);
      await until("the adoption", () => cli.ok(...advice.split(" ").slice(1)));
      if (mustStop) await cli.ok("service", "scale", `shop_${name}=1`);
      await until("both rows", async () => (await sh(name, "cat /data/table")) === "1\n2\n.", WAIT_MS);
    }
  });
});
