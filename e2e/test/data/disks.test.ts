import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { NodeDisk } from "../../../tools/src/lab/node-disk.ts";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import {
  bootWithLateDataRoot,
  lateDataDisk,
  onNode,
  powerCutAfterFirstUp,
  problemOf,
} from "../../src/faults/disk-faults.ts";
import { nodeState, runningTasks } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

describe("a node's disks", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1, diskMegabytes: 2_000 });
  const cli = () => creel(fixture.lab);
  const create = (name: string, ...flags: string[]) =>
    cli().ok(
      "service",
      "create",
      "-d",
      "--name",
      name,
      "--init",
      "--no-resolve-image",
      "--restart-delay=1s",
      ...flags,
      "busybox",
      "sleep",
      "9999",
    );
  const running = (name: string, count: number) =>
    until(
      `${count} of ${name} run`,
      async () => (await runningTasks(fixture.lab, "node1", name)).length === count,
    );
  const containers = async (node: string, name: string) =>
    (await fixture.lab.rest(node).get<{ Id: string; Names: string[] }[]>("/containers/json")).filter(
      ({ Names }) => Names[0]?.startsWith(`/${name}`),
    );
  async function crash() {
    await fixture.lab.cutPower("node2");
    await fixture.lab.restart("node2");
    takeOffline(fixture.lab);
  }
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  afterEach(async () => {
    const rest = fixture.lab.rest("node1");
    for (const { ID } of await rest.get<{ ID: string }[]>("/services"))
      await rest.call("DELETE", `/services/${ID}`);
    await nodeState(fixture.lab, "node1", "node2", "ready");
    await until("status clears", async () => (await rest.get<{ Healthy: boolean }>("/creel/status")).Healthy);
  });

  it("lose what was not synced in a simulated power cut [long]", async () => {
    const disk = new NodeDisk(join(fixture.lab.dir, "cache")).format(64);
    // A `sync` by any other program may save the file, so this tries again.
    await until("a file is lost", async () => {
      const file = join(disk.mountPoint, `${Date.now()}`);
      disk.mount();
      writeFileSync(file, "text");
      disk.fail();
      await disk.unmount();
      disk.mount();
      const isLost = !existsSync(file) || readFileSync(file, "utf8") !== "text";
      await disk.unmount();
      return isLost;
    });
  });

  it("keep a plain service from starting on an empty mount point of any node, until the operator adopts it", async () => {
    const { lab } = fixture;
    const disk = new NodeDisk(join(lab.dir, "plain")).format(64);
    onNode(lab, "node2", ...disk.mountCommand);
    await cli().ok("node", "update", "--availability=pause", "node1");
    await create("plain", `--mount=type=bind,src=${disk.mountPoint},dst=/data`);
    await running("plain", 1);
    await cli().ok("node", "update", "--availability=active", "node1");
    await crash();
    assert.match(await problemOf(lab, "node1", "disk-failed"), /is not mounted/);
    await until(
      "why names the disk",
      async () => /disk/.test(await cli().ok("why", "plain")),
      undefined,
      1_000,
    );
    assert.deepEqual([await containers("node1", "plain"), await containers("node2", "plain")], [[], []]);
    await cli().ok("volume", "adopt", disk.mountPoint, "node2");
    await until("it starts there", async () => (await containers("node2", "plain")).length === 1);
  });

  for (const fault of ["turnReadOnly", "fail"] as const)
    it(`report exits, allow kills and move stateless tasks after ${fault}${fault === "fail" ? " [long]" : ""}`, async () => {
      const { lab } = fixture;
      await create("web", "--replicas=2");
      await create("pinned", "--constraint=node.hostname==node2");
      await running("web", 2);
      await running("pinned", 1);
      assert.equal((await containers("node2", "web")).length, 1);
      lab.disk("node2")[fault]();
      try {
        assert.match(
          await problemOf(lab, "node1", "disk-failed"),
          /the data root on node2 has (become read-only|I\/O errors)/,
        );
        await until(
          "web has moved",
          async () =>
            (await containers("node1", "web")).length === 2 &&
            (await containers("node2", "web")).length === 0,
        );
        const [pinned] = await containers("node2", "pinned");
        await docker(lab, "node2").ok(
          "kill",
          pinned?.Id ?? assert.fail("a task without another node was stopped"),
        );
        await running("pinned", 0);
        assert.match(await cli().ok("why", "pinned"), /node2 has a failed disk/);
      } finally {
        await crash();
      }
      await running("pinned", 1);
    });

  it("keep the images when the data root is mounted late, also under a running engine", async () => {
    const { lab } = fixture;
    const disk = lab.disk("node2");
    const images = () => docker(lab, "node2").ok("images", "--format={{.Repository}}");
    await lab.cutPower("node2");
    await bootWithLateDataRoot(lab, "node2");
    assert.match(await images(), /busybox/);

    await lab.cutPower("node2");
    await lab.powerOn("node2");
    takeOffline(lab);
    onNode(
      lab,
      "node2",
      "env",
      `STATE_DIRECTORY=${join(lab.dir, "node2")}`,
      join(root, "bin/creeld"),
      "--accept-data-root",
      `--data-root=${disk.mountPoint}`,
    );
    await lab.ready("node2");
    assert.equal(await images(), "");
    disk.mount();
    onNode(lab, "node2", ...disk.mountCommand);
    await until("creeld has started over", async () => /busybox/.test(await images()));
    await docker(lab, "node2").ok("tag", "busybox", "later");
    await crash();
    assert.match(await images(), /busybox/);
  });

  it("keep a stack's service and its standby copy from a late disk [long]", () =>
    lateDataDisk(fixture.lab, "node1", "node2", crash));

  it("keep sent files through a power cut [long]", () =>
    powerCutAfterFirstUp(fixture.lab, "node1", "node2", crash));
});
