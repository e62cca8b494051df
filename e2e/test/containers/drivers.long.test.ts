import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Disk } from "../../../tools/src/lab/disk.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";
import { bombCases } from "./drivers/bombs.ts";
import { DriverNode } from "./drivers/driver-node.ts";
import { filesCases } from "./drivers/files.ts";
import { fullCases } from "./drivers/full.ts";

const FIRST = 100_000;
const DRIVERS: [driver: string, kind: Disk["kind"], megabytes: number][] = [
  ["overlay2", "ext4", 400],
  ["btrfs", "btrfs", 800],
  ["vfs", "ext4", 400],
];

for (const [driver, kind, megabytes] of DRIVERS) {
  describe(`storage driver ${driver}:`, () => {
    const configFile = join(tmpdir(), `creel-drivers-${process.pid}-${driver}.json`);
    writeFileSync(configFile, JSON.stringify({ "storage-driver": driver }));
    const flags = ["--config-file", configFile];
    const fixture = useLab({ nodes: 1, join: false, disk: { kind, megabytes }, flags });
    const node = new DriverNode(driver, fixture);
    after(() => rmSync(configFile, { force: true }));
    before(() => {
      const ids = join(node.lab.dir, "ids");
      writeFileSync(ids, `tester:${FIRST}:65536\n`);
      for (const file of ["/etc/subuid", "/etc/subgid"])
        node.lab.exec("node1", ["mount", "--bind", ids, file]);
    });

    const isRemapped = async () =>
      (await node.cli.ok("info", "-f", "{{.SecurityOptions}}")).includes("name=userns");

    /** Turns userns-remap on or off if necessary, and loads the images. */
    async function prepare({ remap }: { remap: boolean }): Promise<void> {
      if ((await isRemapped()) !== remap) {
        const config = { "storage-driver": driver, "userns-remap": remap ? "tester" : undefined };
        writeFileSync(configFile, JSON.stringify(config));
        await killProgram(node.lab, "node1", "creeld");
        await killProgram(node.lab, "node1", "engine");
        await until("userns-remap has changed", async () => (await isRemapped()) === remap);
        await node.cli.ok("image", "prune", "-a", "-f");
      }
      await loadTestImages(node.lab);
    }

    describe("files of containers", () => {
      before(() => prepare({ remap: false }));
      filesCases(node);
    });

    describe("archive bombs", () => {
      before(() => prepare({ remap: false }));
      bombCases(node);
    });

    describe("a full disk", () => {
      before(() => prepare({ remap: false }));
      fullCases(node);
    });

    describe("files of containers with user namespaces", () => {
      before(() => prepare({ remap: true }));
      filesCases(node, FIRST);
    });
  });
}
