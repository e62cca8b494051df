import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import type { SshClient } from "../src/clients/ssh-client.ts";
import { loadTestImages } from "../src/images/images.ts";
import { joinCluster, nodesReady } from "../src/lab/cluster-setup.ts";
import { useServers } from "../src/lab/servers.ts";
import { eventually, until } from "../src/wait.ts";

/**
 * Removes restic and serves a package of it. Another process holds each of apt's locks until something waits for
 * it.
 */
const RESTIC_FROM_APT = `
  dpkg --purge restic
  mkdir -p /srv/repo/package/DEBIAN /srv/repo/package/usr/sbin; cd /srv/repo
  printf '#!/bin/sh\\necho from apt\\n' > package/usr/sbin/restic; chmod 755 package/usr/sbin/restic
  printf 'Package: restic\\nVersion: 99\\nArchitecture: all\\nMaintainer: none\\nDescription: none\\n' > package/DEBIAN/control
  dpkg-deb --build package restic.deb
  { cat package/DEBIAN/control; echo "Filename: ./restic.deb"; echo "Size: $(stat -c %s restic.deb)"
    echo "SHA256: $(sha256sum < restic.deb | cut -c-64)"; } > Packages
  echo 'deb [trusted=yes] file:/srv/repo ./' > /etc/apt/sources.list
  cat > hold.pl <<'END'
use Fcntl;
my @locks = map {
  open(my $file, ">", $_) or die; fcntl($file, F_SETLK, my $whole = pack("s x30", F_WRLCK)) or die; $file
} "/var/lib/dpkg/lock-frontend", "/var/lib/apt/lists/lock";
open(my $locked, ">", "locked");
for my $waiter ("apt-get .*install", "sleep 5") {
  select(undef, undef, undef, 0.2) while system("pgrep", "-f", "^$waiter");
  sleep 1;
  close shift @locks;
}
END
  setsid perl hold.pl >/dev/null 2>&1 &`;

describe("a new cloud machine", () => {
  const started: ChildProcess[] = [];
  // runs before the lab's own hook, which checks for leaked processes
  after(() => {
    for (const child of started) child.kill();
  });
  // Only a long test needs the second server.
  const fixture = useServers({ count: process.env.CREEL_TEST_LONG ? 2 : 1, installation: root });
  let laptop: SshClient;
  const sh = (node: string, script: string): string => fixture.lab.sh(node, script);
  const start = (program: string, ...args: string[]) => {
    const child = spawn(program, args, { env: { ...process.env, ...laptop.env } });
    const seen = { text: "" };
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (seen.text += chunk));
    started.push(child);
    return { child, seen };
  };

  before(() => {
    laptop = fixture.laptop;
    // ssh reaches it at an address that the cloud translates
    const proxy = "ProxyCommand ssh -W 127.0.0.1:22 root@node1";
    laptop.configure(`Host cloud\n  HostName 10.255.0.1\n  ${proxy}\n  ControlPath ${laptop.dir}/shared-%r`);
  });

  it("says as which user to log in [long]", async () => {
    const key = readFileSync(join(laptop.dir, "other-key.pub"), "utf8").trim();
    const command = String.raw`echo 'Please login as the user \"admin\" rather than root.';echo;exit 142`;
    sh("node1", `cat >> /etc/ssh/lab-keys <<'END'\ncommand="${command}" ${key}\nEND`);
    const { address } = fixture.lab.node("node1");
    laptop.configure(`Host image\n  HostName ${address}\n  IdentityFile ${laptop.dir}/other-key`);
    const { stderr } = await laptop.creel.fails("cluster", "create", "prod", "root@image");
    assert.equal(stderr, "creel: root@image requires logging in as admin: use admin@image\n");
  });

  it("becomes a cluster after cloud-init and apt, beside Docker's bridge, while a shared connection is open", async () => {
    sh(
      "node1",
      `ip link add docker0 type bridge; ip address add 10.0.99.1/24 dev docker0; ip link set docker0 up
      mkdir /run/cloud-init; touch /run/cloud-init/status.json`,
    );
    sh("node1", RESTIC_FROM_APT);
    await until("apt's locks are held", async () => sh("node1", "ls /srv/repo").includes("locked"));
    start("ssh", "-M", "admin@cloud", "sleep 1000");
    await until("the shared connection", async () => existsSync(join(laptop.dir, "shared-admin")));
    const { child, seen } = start(join(root, "bin/creel"), "cluster", "create", "prod", "admin@cloud");
    await eventually("it waits", async () => assert.match(seen.text, /waiting for cloud-init/));
    sh("node1", "touch /run/cloud-init/result.json");
    await until("it has ended", async () => child.exitCode !== null, 200_000);
    assert.ok(seen.text.includes(`manager at ${fixture.lab.node("node1").address}\n`), seen.text);
    assert.equal(JSON.parse(await laptop.creel.ok("status", "--json")).Name, "prod");
    assert.equal(sh("node1", "/usr/sbin/restic"), "from apt", seen.text);
  });

  it("warns of host names before it is retired, and an open dashboard turns to another manager [long]", async () => {
    const { lab } = fixture;
    await joinCluster(lab, "node2", "manager");
    await nodesReady(lab);
    await loadTestImages(lab);
    const both = "host=ssh://root@node1,host=ssh://root@node2";
    await laptop.creel.ok("context", "create", "both", "--docker", both);
    await laptop.creel.ok("service", "create", "-q", "--name", "web", "-p", "8080:8080", "whoami");
    const { seen } = start(join(root, "bin/creel"), "-c", "both", "dashboard", "--no-open");
    const [, address, token] = await until(
      "its address",
      async () => /(http:\S+)#token=(\S+)/.exec(seen.text) ?? false,
    );
    const watch = async (): Promise<string> => {
      const response = await fetch(`${address}api/watch`, { headers: { authorization: `Bearer ${token}` } });
      for await (const chunk of response.body!) return Buffer.from(chunk).toString();
      return "";
    };
    const leaderIs = (name: RegExp) =>
      eventually(`the dashboard shows the leader ${name}`, async () => {
        assert.match(await watch(), new RegExp(`"Leader":"${name.source}"`));
      });
    await leaderIs(/node[12]/);
    assert.match(
      await laptop.creel.ok("-c", "both", "node", "retire", "-y", "node1"),
      /DNS records or a load balancer may point at node1 \(10\.213/,
    );
    await leaderIs(/node2/);
    const { Swarm } = await lab.rest("node1").get<{ Swarm: { LocalNodeState: string } }>("/info");
    assert.equal(Swarm.LocalNodeState, "inactive");
  });
});
