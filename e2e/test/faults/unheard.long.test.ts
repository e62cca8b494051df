import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

describe("creel up while the leader has lost most nodes", () => {
  const fixture = useLab({ nodes: 3, managers: 1 });

  it("is no success until the node with the task is back, and leaves the task alone", async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await busyboxImage()]);
    const deploy = { placement: { constraints: ["node.hostname==node2"] } };
    const services = { db: { image: "busybox", init: true, command: "sleep 1000", deploy } };
    const project = new Project(lab, "shop").write({ "compose.yaml": JSON.stringify({ services }) });
    await project.ok("up", "-q");
    const tasks = await project.ok("service", "ps", "-q", "shop_db");

    lab.cut("node1");
    await nodeState(lab, "node1", "node2", "disconnected", 60_000);
    const { code, stdout, stderr } = await project.run(["up", "--timeout", "3s"]);
    assert.notEqual(code, 0, stdout + stderr);
    assert.match(stderr, /shop_db\.1 is on node2, which is not responding/);

    lab.heal("node1");
    await project.ok("up", "-q");
    assert.equal(await project.ok("service", "ps", "-q", "shop_db"), tasks);
  });
});
