import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { creel } from "../../src/clients/cli.ts";
import { type Cloud, DATABASE, publicAddress, useCloud, useCloudOf } from "../../src/lab/cloud.ts";
import { useServers } from "../../src/lab/servers.ts";
import { eventually, requireStatus } from "../../src/wait.ts";

const COMPOSE = `services:
  web:
    image: busybox
    command: busybox httpd -f -h /etc
    stop_signal: SIGKILL
    labels: {creel.http.hosts: shop.internal, creel.http.port: "80"}
`;
const ONLY_SSH = `iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
  iptables -A INPUT -p tcp --dport 22 -j ACCEPT; iptables -P INPUT DROP`;
const OPEN = "iptables -P INPUT ACCEPT; iptables -F INPUT";

/** Deploys a site, and returns the warnings. */
async function up(cloud: Cloud): Promise<string> {
  const file = join(cloud.laptop.dir, "compose.yaml");
  writeFileSync(file, COMPOSE);
  const { code, stderr } = await cloud.creel.run(["up", "--pull", "never", "-f", file, "--project", "shop"]);
  requireStatus(code, 0, stderr);
  return (stderr.match(/^WARNING.*(closes|blocks|cannot connect|firewall).*/gm) ?? []).join("\n");
}

const visit = (cloud: Cloud): string =>
  cloud.curl(`-k --resolve shop.internal:443:${publicAddress("node1")} https://shop.internal/group`);

/** Waits until `creel status` matches. */
const statusShows = (cloud: Cloud, pattern: RegExp): Promise<void> =>
  eventually(
    "the status",
    async () => assert.match((await creel(cloud.lab).run(["status"])).stdout, pattern),
    300_000,
    3000,
  );

describe("a server in a VPC", function () {
  this.timeout(600_000);
  const servers = useServers({ installation: root });
  const cloud = useCloudOf(() => servers);
  const sh = (script: string): string => cloud().lab.sh("node1", script);
  const local = (line: string): Promise<string> => creel(cloud().lab).ok(...line.split(" "));
  let created: string;

  /** Expects `up` to name the firewall, and its advice to make the site reachable. */
  async function followAdvice(firewall: string): Promise<void> {
    assert.throws(() => visit(cloud()));
    const warning = await up(cloud());
    const [, command = ""] =
      new RegExp(`: ${firewall} closes ports 80 and 443 of node1: run \`(.*)\``).exec(warning) ??
      assert.fail(warning);
    sh(command);
    await eventually("the site answers", async () => visit(cloud()));
    assert.equal(await up(cloud()), "");
  }

  before(async () => {
    cloud().addToVpc("node1");
    sh(ONLY_SSH);
    created = (await cloud().creel.run(["cluster", "create", "prod", "root@node1"])).stderr;
    sh(OPEN);
    await up(cloud());
  });
  afterEach(() => {
    sh(OPEN);
    cloud().outside("iptables -F provider");
  });

  it("reaches a managed database in another subnet, and takes another pool", async () => {
    const task = await local("ps -q -f name=shop_web");
    assert.equal(await local(`exec ${task} wget -qO- http://${DATABASE}:5432/`), "database");
    const { stderr } = await cloud().creel.run(["swarm", "update", "--default-addr-pool", "10.0.0.0/16"]);
    assert.match(stderr, /WARNING: node1 .* is in 10\.0\.0\.0\/16/);
    await local("swarm update --default-addr-pool 10.200.0.0/16 --default-addr-pool-mask-length 25");
    await local("network create -d overlay later");
    await eventually("its subnet", async () =>
      assert.match(await local("network inspect later"), /"10\.200\.0\.0\/25"/),
    );
    await assert.rejects(local("swarm update --default-addr-pool 10.9.0.0/28"), /smaller than one subnet/);
  });

  it("names iptables in cluster create, doctor, why and up", async () => {
    const named = /iptables closes ports 80 and 443/;
    assert.match(created, named);
    sh(ONLY_SSH);
    assert.match((await cloud().creel.run(["doctor"])).stdout, named);
    assert.match(await local("why route shop.internal"), named);
    await followAdvice("iptables");
  });

  it("finds a security group from the client", async () => {
    cloud().outside("iptables -A provider -p tcp --dport 443 -j DROP");
    const named =
      /this computer cannot connect to port 443 of the cluster at 203\.0\.113\.1: .*security group/;
    assert.match(await up(cloud()), named);
    assert.match(await cloud().creel.ok("why", "route", "shop.internal"), named);
  });

  it("says so if the node cannot check its rules", async () => {
    const nft = "$(command -v nft)";
    sh(
      `printf '#!/bin/sh\\nkill -9 $$' > /srv/killed; chmod +x /srv/killed; mount --bind /srv/killed ${nft}`,
    );
    const warning = await up(cloud()).finally(() => sh(`umount -l ${nft}`));
    assert.match(warning, /the firewall of node1 could not be checked/);
  });

  it("publishes a port whose program has just exited [long]", async () => {
    const file = join(cloud().laptop.dir, "port.yaml");
    writeFileSync(file, 'services: {web: {image: whoami, ports: ["8200:8080"]}}');
    const options = `--pull never -f ${file} --project port`;
    await local("run -d --name holder --network host busybox nc -ll -p 8200 -e cat");
    await eventually("it is refused", () =>
      assert.rejects(local(`plan up ${options}`), /8200\/tcp is in use/),
    );
    await local("rm -f holder");
    await local(`up -d ${options}`);
    await local("stack rm port");
  });

  it("accepts ports that are open only to a CDN [long]", async () => {
    sh(`${ONLY_SSH}; iptables -A INPUT -s 192.0.2.0/24 -p tcp -m multiport --dports 80,443 -j ACCEPT`);
    assert.equal(await up(cloud()), "");
  });

  it("names ufw, also in status [long]", async () => {
    await servers.lab.addPackages("node1", ["ufw"]);
    sh("ufw allow 22/tcp; ufw allow from 10.0.0.0/16; ufw --force enable");
    await statusShows(cloud(), /a firewall blocks visitors from your sites\n.*ufw allow 80,443\/tcp/);
    await followAdvice("ufw").finally(() => sh("ufw disable"));
    await statusShows(cloud(), /All is well/);
  });

  it("names nftables [long]", async () => {
    const rules =
      "ct state vmap { established : accept, invalid : drop }; iif lo accept; icmp type echo-request accept; tcp dport { 22, 8000-8100 } accept";
    sh(
      `echo 'table inet own { chain input { type filter hook input priority 0; policy drop; ${rules}; }; }' | nft -f -`,
    );
    await followAdvice("nftables").finally(() => sh("nft delete table inet own"));
  });

  it("names a chain that closes published ports [long]", async () => {
    const get = (): string => cloud().curl(`http://${publicAddress("node1")}:8080/`);
    sh(
      "echo 'table inet own { chain forward { type filter hook forward priority 0; policy drop; }; }' | nft -f -",
    );
    try {
      await local("service create -q --name port -p 8080:8080 whoami");
      assert.throws(get);
      await statusShows(cloud(), /cannot connect to published ports of node1/);
      assert.match(
        (await cloud().creel.fails("doctor")).stdout,
        /chain inet own forward blocks published ports/,
      );
      sh(/`(.*)`/.exec(await up(cloud()))?.[1] ?? "false");
      await eventually("the port answers", async () => get());
      assert.equal(await up(cloud()), "");
    } finally {
      sh("nft delete table inet own");
      await local("service rm port");
    }
  });

  it("names firewalld [long]", async () => {
    await servers.lab.addPackages("node1", ["firewalld"]);
    await followAdvice("firewalld").finally(() => sh("systemctl stop firewalld"));
  });
});

describe("two servers behind a provider's firewall [long]", function () {
  this.timeout(600_000);
  const cloud = useCloud(2);

  it("try each other's public addresses", async () => {
    for (const node of ["node1", "node2"]) {
      cloud().addPublic(node);
      cloud().addPrivate(node);
    }
    await cloud().creel.ok("cluster", "create", "prod", "root@node1", "root@node2");
    cloud().outside("iptables -A provider -o pub-node2 -p tcp --dport 443 -j DROP");
    await up(cloud());
    await statusShows(
      cloud(),
      /All is well[\s\S]*Risks:[\s\S]*node1 cannot connect to port 443 of node2 at 203\.0\.113\.2/,
    );
    cloud().outside("iptables -A OUTPUT -o pub-node1 -p tcp --dport 80 -j DROP");
    assert.match(
      await up(cloud()),
      /port 443 of node2.*\n.*this computer cannot connect to port 80 of node1/,
    );
  });
});

describe("servers whose firewalls admit only SSH [long]", function () {
  this.timeout(900_000);
  const servers = useServers({ count: 4, debian: [13, 12], installation: root });
  const cloud = useCloudOf(() => servers);

  it("become a cluster by the commands that cluster create and node add print", async () => {
    const { lab } = servers;
    for (const { name } of lab.nodes) cloud().addPublic(name);
    lab.sh("node1", ONLY_SSH);
    await lab.addPackages("node2", ["ufw"]);
    lab.sh("node2", "ufw allow 22/tcp; ufw --force enable");
    const rules = "ct state established accept; iif lo accept; tcp dport 22 accept";
    lab.sh(
      "node3",
      `echo 'table inet own { chain input { type filter hook input priority 0; policy drop; ${rules}; }; }' | nft -f -`,
    );
    await lab.addPackages("node4", ["firewalld"]);

    async function follow(line: string, firewalls: string[]): Promise<void> {
      const run = () => cloud().creel.run(line.split(" "), { timeout: 400_000 });
      const { stderr } = await run();
      const advice = [...stderr.matchAll(/^ {2}root@(\w+) has (\w+): run `(.*)`/gm)];
      assert.deepEqual(advice.map(([, , name]) => name).sort(), firewalls, stderr);
      for (const [, node = "", , command = ""] of advice) lab.sh(node, command);
      const second = await run();
      requireStatus(second.code, 0, second.stderr);
    }

    await follow("cluster create prod root@node1 root@node2", ["iptables", "ufw"]);
    await follow("node add root@node3 root@node4", ["firewalld", "iptables", "nftables", "ufw"]);
    await eventually("doctor passes", async () =>
      assert.match(await creel(lab).ok("doctor", "--cluster"), /all checks passed/),
    );
  });
});
