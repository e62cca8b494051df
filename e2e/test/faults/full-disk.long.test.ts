import assert from "node:assert/strict";
import { appendFileSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { mountDisk } from "../../../tools/src/lab/disk.ts";
import { creel } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { eventually } from "../../src/wait.ts";

describe("a cluster of one node with a full disk", () => {
  const fixture = useLab({ nodes: 1, join: false });
  const run = (line: string) => creel(fixture.lab).ok(...line.split(" "));
  const data = () => join(fixture.lab.dir, "node1/data");
  const filler = () => join(data(), "filler");
  function fill(): void {
    for (const size of [1 << 20, 1024])
      assert.throws(() => {
        for (;;) appendFileSync(filler(), Buffer.alloc(size));
      }, /ENOSPC/);
  }
  const statusIs = (code: number, pattern: RegExp) =>
    eventually(
      `status shows ${pattern}`,
      async () => {
        const result = await creel(fixture.lab).run(["status"]);
        assert.match(result.stdout + result.stderr, pattern);
        assert.equal(result.code, code);
      },
      90_000,
      1000,
    );

  describe("as its data root", () => {
    let unmount = (): void => {};
    before(async () => {
      await fixture.lab.kill("node1");
      unmount = mountDisk(data(), { kind: "ext4", megabytes: 200 });
      await fixture.lab.restart("node1");
      await run("swarm init");
      await loadTestImages(fixture.lab);
      await run("service create -q --name web --replicas 3 --restart-delay 1s whoami");
    });
    after(async () => {
      await fixture.lab.kill("node1");
      unmount();
    });
    afterEach(() => rmSync(filler(), { force: true }));

    it("removes the service that goes on filling it", async () => {
      const script = "while :; do cat /dev/zero >> /filler; sleep 0.1; done";
      const culprit = ["--name", "culprit", "--stop-signal", "KILL", "busybox", "sh", "-c", script];
      await creel(fixture.lab).ok("service", "create", "-d", ...culprit);
      await statusIs(1, /the disk of node1 is nearly full\n +(99|100) %/);
      await run("service rm culprit");
      await statusIs(0, /^All is well: 1 node, 1 manager, 1 service, 3 tasks/);
    });

    it("counts what runs after a reboot, also when the room for the managers' log is used up", async () => {
      await fixture.lab.kill("node1");
      truncateSync(join(data(), "swarm/manager/raft/reserve"));
      fill();
      await fixture.lab.restart("node1");
      await statusIs(1, /0 of 1 service, 0 of 3 tasks\n.*the disk of node1 is full/);
      assert.equal(await run("ps -q"), "");
      rmSync(filler());
      await statusIs(0, /^All is well: 1 node, 1 manager, 1 service, 3 tasks/);
    });
  });
});
