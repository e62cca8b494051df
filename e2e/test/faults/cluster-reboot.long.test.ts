import assert from "node:assert/strict";
import { root } from "../../../tools/src/root.ts";
import { docker } from "../../src/clients/cli.ts";
import { nodesBy, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useServers } from "../../src/lab/servers.ts";
import { LabDns } from "../../src/sites/lab-dns.ts";
import { DEADLINE_MS, until } from "../../src/wait.ts";

/** `systemctl reboot` succeeds, but the shutdown does not begin. */
const IGNORE_REBOOT = `mkdir -p /run/systemd/system
  printf '[Unit]\\nDefaultDependencies=no\\n' > /run/systemd/system/reboot.target; systemctl daemon-reload`;
const ALLOW_REBOOT =
  "systemctl stop reboot.target; rm /run/systemd/system/reboot.target; systemctl daemon-reload";
/** A shutdown creates /run/held, and waits for /run/released before it stops creeld. */
const HOLD_SHUTDOWN = `systemd-run --unit=hold --remain-after-exit -p After=creeld.service -p TimeoutStopSec=infinity \\
  -p 'ExecStop=/bin/sh -c "touch /run/held; until [ -e /run/released ]; do sleep 0.1; done"' true`;

describe("creel cluster reboot", function () {
  this.timeout(900_000);
  const servers = useServers({ count: 2, managers: 1, debian: [13, 12], installation: root, join: true });
  const command = ["cluster", "reboot", "root@node1", "root@node2"];

  before(async () => {
    await loadTestImages(servers.lab);
    const options = ["-q", "--name=web", "--update-monitor=1ms", "--replicas=2"];
    await docker(servers.lab).ok("service", "create", ...options, "whoami");
  });

  it("leaves out nodes that require no reboot", async () => {
    assert.match(await servers.laptop.creel.ok(...command, "--if-required"), /Rebooted 0 nodes/);
  });

  it("stops at a node that does not shut down, which then returns to normal", async () => {
    const { lab, laptop } = servers;
    lab.sh("node2", IGNORE_REBOOT);
    const { stderr } = await laptop.creel
      .fails(...command, "--timeout=3s")
      .finally(() => lab.sh("node2", ALLOW_REBOOT));
    assert.match(stderr, /stopped at root@node2.*it has not shut down/);
    const isAnnounced = async (): Promise<boolean> =>
      (await nodesBy(lab, "node1")).get("node2")?.Status.Message === "orderly shutdown";
    assert.ok(await isAnnounced());
    await until("node2 returns to normal", async () => !(await isAnnounced()), 2 * DEADLINE_MS);
  });

  it("takes one node at a time, once it is out of DNS", async () => {
    const { lab, laptop } = servers;
    const isHeld = (node: string): boolean => lab.exec(node, ["test", "-e", "/run/held"]).code === 0;
    const boots = (): string[] =>
      lab.nodes.map(({ name }) => lab.sh(name, "cat /proc/sys/kernel/random/boot_id"));
    const before = boots();
    for (const { name } of lab.nodes) lab.sh(name, HOLD_SHUTDOWN);
    await using dns = await new LabDns(lab).start();
    await dns.publish(["web.internal"]);
    const result = laptop.creel.run(command, { timeout: 800_000 });
    for (const node of ["node2", "node1"]) {
      await until(`${node} begins to shut down`, async () => {
        // keeps a visitor's cache filled
        await dns.resolve("web.internal");
        return isHeld(node);
      });
      assert.ok(!(await dns.resolve("web.internal")).includes(lab.node(node).address));
      assert.deepEqual(["node1", "node2"].filter(isHeld), [node]);
      // The first has rebooted before the second begins.
      assert.equal(boots()[1] !== before[1], node === "node1");
      lab.sh(node, "touch /run/released");
    }
    const { code, stdout, stderr } = await result;
    assert.equal(code, 0, stderr);
    assert.match(stdout, /Rebooted 2 nodes/);
    assert.ok(boots().every((boot) => !before.includes(boot)));
    await until(
      "all are in DNS",
      async () => (await dns.records("web.internal")).length === lab.nodes.length,
    );
    await lab.rest("node1").delete("/creel/routes/records/web.internal");
    assert.equal((await runningTasks(lab, "node1", "web")).length, 2);
  });
});
