import assert from "node:assert/strict";
import { root } from "../../../tools/src/root.ts";
import { creel } from "../../src/clients/cli.ts";
import { processIds } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { killUnit, programsIn, unitProperty } from "../../src/inspect/systemd.ts";
import { useServers } from "../../src/lab/servers.ts";
import { until } from "../../src/wait.ts";

const CONFIG = "/etc/creel/daemon.json";
/** On its stop signal, it takes a while, and then records whether the server still has its route. */
const WITNESS =
  "trap 'sleep 2; ip route | grep -c default >> /seen/stopped; exit 0' USR1; while :; do sleep 1 & wait; done";

for (const [debian, tag] of [
  [13, ""],
  [12, " [long]"],
] as const)
  describe(`Creel's systemd units on Debian ${debian}${tag}`, function () {
    this.timeout(900_000);
    const servers = useServers({ debian, installation: root, join: true });
    const sh = (script: string) => servers.lab.run("node1", script);
    const property = (name: string, unit?: string) => unitProperty(servers.lab, "node1", name, unit);
    const pids = () => processIds(servers.lab, "node1");
    const site = () => sh("curl --fail --silent --header 'Host: web.localhost' http://127.0.0.1/");
    const start = () => sh("systemctl reset-failed; systemctl restart creeld");

    async function allRuns(): Promise<void> {
      await until("the site answers", async () => (await site()).startsWith("hostname"));
      await until("both containers", async () => (await pids()).size === 2);
    }

    before("starts a site and a container", async () => {
      const { lab } = servers;
      await loadTestImages(lab);
      const route = ["hosts=web.localhost", "port=8080", "https=off"].map(
        (label) => `--label=creel.http.${label}`,
      );
      await creel(lab).ok("service", "create", "--no-resolve-image", "--name", "web", ...route, "whoami");
      const options = ["--restart=always", "--stop-signal=USR1", "--network=host", "-v", "/var/seen:/seen"];
      await creel(lab).ok("run", "-d", ...options, "busybox", "sh", "-c", WITNESS);
    });
    beforeEach(allRuns);
    afterEach(async () => {
      if (await sh(`ls ${CONFIG} 2>/dev/null || true`)) await sh(`rm ${CONFIG}`).then(start);
    });

    it("keep the engine, the shims and the proxy apart from creeld, whose restart returns when it answers", async () => {
      const { lab } = servers;
      assert.deepEqual(programsIn(lab, "node1", "creel-containers"), [
        "creel-engine",
        "creel-proxy",
        "creel-shim",
      ]);
      assert.deepEqual(programsIn(lab, "node1", "creeld"), []);
      assert.deepEqual([property("Slice"), property("CPUWeight", "creeld.slice")], ["creeld.slice", "1000"]);
      const journal = await sh(`systemctl reset-failed; systemctl restart creeld; journalctl --sync
        journalctl --output cat _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID creeld)`);
      assert.match(journal, /creeld is ready/);
      assert.doesNotMatch(await sh("journalctl --unit 'creel*'"), /left-over|remains running|Unknown key/);
    });

    for (const signal of ["TERM", "KILL"])
      it(`restart creeld after systemctl kill with SIG${signal}, and no container stops`, async () => {
        await sh("systemctl reset-failed");
        const before = await pids();
        await killUnit(servers.lab, "node1", signal);
        assert.deepEqual(await pids(), before);
        assert.match(await site(), /^hostname/);
      });

    it("let no timeout of systemd abort creeld with a core dump", () => {
      assert.deepEqual([property("WatchdogSignal"), property("FinalKillSignal")], ["9", "9"]);
    });

    const failures = {
      "an invalid configuration": `echo '{' > ${CONFIG}`,
      "an engine that cannot start": `systemctl stop creeld; kill -KILL $(cat /run/creel/engine.pid)
        echo '{"storage-driver": "btrfs", "data-root": "/run/elsewhere"}' > ${CONFIG}`,
    };
    for (const [cause, prepare] of Object.entries(failures))
      it(`report a start that fails for ${cause}, and a reboot still stops the containers in order`, async () => {
        const before = [...(await pids()).values()];
        await sh(`rm -f /var/seen/stopped; systemctl stop creel-vpn.target; ${prepare}`);
        await assert.rejects(start(), /Job for creeld.service failed/);
        assert.notEqual(property("ActiveState"), "active");
        await sh(`kill -0 ${before.join(" ")}`);
        assert.match(await site(), /^hostname/);
        await until("VPNs are ordered", async () => property("ActiveState", "creel-vpn.target") === "active");

        await servers.lab.reboot("node1");
        assert.equal(await sh("cat /var/seen/stopped"), "1");
      });

    it("count the wait for a late data disk as a start, and say what creeld waits for", async () => {
      const mount = "mount --bind /run/disk /srv/disk";
      await sh(`systemctl stop creeld.socket creeld creel-containers; mkdir -p /run/disk /srv/disk; ${mount}
        echo '{"data-root": "/srv/disk/creel", "storage-driver": "vfs"}' > ${CONFIG}`);
      await start();
      await sh("systemctl stop creeld.socket creeld creel-containers; umount /srv/disk");
      const cursor = await sh(
        "journalctl --sync; journalctl --quiet --lines 0 --show-cursor | cut -d' ' -f3",
      );

      await start();
      assert.match(property("StatusText"), /waiting for its data root \/srv\/disk\/creel/);
      await sh(mount);
      await until("creeld answers", () => creel(servers.lab).ok("ps"));
      assert.equal(property("StatusText"), "");
      assert.doesNotMatch(await sh(`journalctl --after-cursor '${cursor}' --unit creeld`), /Failed/);
      await sh("systemctl stop creeld.socket creeld creel-containers; umount /srv/disk");
    });
  });
