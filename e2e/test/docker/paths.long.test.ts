import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

describe("a path that several nodes have", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 2, managers: 1 });

  it("is mounted from the one with files, and is named if both have some", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    for (const filled of [["node1"], ["node2"], ["node1", "node2"]]) {
      const path = join(lab.dir, `uploads-${filled.join("")}`);
      mkdirSync(path);
      for (const { name } of lab.nodes) lab.exec(name, ["mount", "-t", "tmpfs", "none", path]);
      for (const name of filled) lab.exec(name, ["touch", `${path}/photo`]);
      const web = { image: "busybox", command: "sleep 1000", init: true, volumes: [`${path}:/uploads`] };
      const project = new Project(lab, filled.join("")).write({
        "compose.yaml": JSON.stringify({ services: { web } }),
      });
      assert.match(
        await project.ok("up"),
        filled.length > 1
          ? /has different files on/
          : new RegExp(`mounting the host path on ${filled}$`, "m"),
      );
      assert.equal(await project.sh("web", "ls /uploads"), "photo");
      await project.ok("down");
    }
  });
});
