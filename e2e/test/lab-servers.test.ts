import assert from "node:assert/strict";
import { isUp } from "../../tools/src/lab/state.ts";
import { cliOf } from "../src/clients/cli.ts";
import { useServers } from "../src/lab/servers.ts";

for (const [debian, tag] of [
  [13, ""],
  [12, " [long]"],
] as const)
  describe(`a lab's server with Debian ${debian}${tag}`, () => {
    const servers = useServers({ debian });
    const sh = (script: string): string => servers.lab.sh("node1", script);

    it("boots without a failed unit, and admits its users over SSH", async () => {
      assert.equal(sh("systemctl is-system-running --wait || systemctl --failed"), "running");
      const ssh = cliOf("ssh", servers.laptop.env);
      assert.match(await ssh.ok("admin@node1", "sudo cat /etc/debian_version"), new RegExp(`^${debian}\\.`));
    });

    it("has no means to change the shared kernel, and no route out", () => {
      for (const pid of ["1", "self"]) {
        const bounding = BigInt(`0x${sh(`sed -n 's/^CapBnd:\\s*//p' /proc/${pid}/status`)}`);
        const [SYS_MODULE, SYS_TIME] = [1n << 16n, 1n << 25n];
        assert.equal(bounding & (SYS_MODULE | SYS_TIME), 0n);
      }
      for (const path of ["/sys", "/proc/sys"]) assert.match(sh(`findmnt -no OPTIONS ${path}`), /^ro,/);
      const gateway = sh("ip route show default").split(" ")[2];
      assert.equal(gateway, servers.lab.node("node1").address.replace(/\d+$/, "254"));
    });

    it("keeps its files, but not /run, through a reboot, a shutdown and a power cut", async () => {
      const { lab } = servers;
      const offAndOn = (off: "powerOff" | "kill") => async (): Promise<void> => {
        await lab[off]("node1");
        assert.ok(!isUp(lab.node("node1")));
        await lab.powerOn("node1");
      };
      const boot = (): string => sh("cat /proc/sys/kernel/random/boot_id");
      sh("touch /etc/kept /var/kept");
      for (const restart of [() => lab.reboot("node1"), offAndOn("powerOff"), offAndOn("kill")]) {
        const before = boot();
        sh("touch /run/lost");
        await restart();
        assert.notEqual(boot(), before);
        sh("ls /etc/kept /var/kept; test ! -e /run/lost");
      }
    });
  });
