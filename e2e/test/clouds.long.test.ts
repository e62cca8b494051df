import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { creel, docker } from "../src/clients/cli.ts";
import { type Program, pidOf } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { removeContainers } from "../src/lab/cleanup.ts";
import { nodesReady, replicasAnswer } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { requireStatus, until } from "../src/wait.ts";

function shellOn(lab: Lab, node: string, script: string): string {
  const { code, stdout, stderr } = lab.exec(node, ["sh", "-ec", script]);
  requireStatus(code, 0, `${script}: ${stderr}`);
  return stdout.trim();
}

async function restart(lab: Lab, node: string, ...programs: Program[]): Promise<void> {
  const pids = programs.map((program) => pidOf(lab, node, program));
  shellOn(lab, node, `kill ${pids.join(" ")}`);
  await until("they run again", async () =>
    programs.every((program, i) => pidOf(lab, node, program) !== pids[i]),
  );
  await lab.ready(node);
}

describe("nodes in two clouds, each behind one-to-one NAT", () => {
  const fixture = useLab({ nodes: 2, managers: 1, join: false });
  const run = (line: string, node = "node1") => docker(fixture.lab, node).ok(...line.split(" "));
  const shell = (node: string, script: string) => shellOn(fixture.lab, node, script);
  const gateway = (node: string) => join(fixture.lab.dir, `${node}-gateway`);
  const onGateway = (node: string, script: string) =>
    shell(node, `nsenter --net=${gateway(node)} sh -ec '${script}'`);

  /** Gives the node's interface to a gateway, which has the cloud's resolver at 10.0.0.2. The node becomes 10.0.1.10. */
  function moveBehindNat(node: string): void {
    const { address } = fixture.lab.node(node);
    shell(
      node,
      `touch ${gateway(node)}; unshare --net=${gateway(node)} true; ip link set eth0 netns ${gateway(node)}
      ip link add ens5 mtu 1450 type veth peer inside mtu 1450 netns ${gateway(node)}
      ip address add 10.0.1.10/24 dev ens5; ip link set ens5 up; ip route add default via 10.0.1.1`,
    );
    onGateway(
      node,
      `ip address add ${address}/24 dev eth0; ip address add 10.0.1.1/24 dev inside; ip address add 10.0.0.2/32 dev inside
      for link in lo eth0 inside; do ip link set $link up; done; echo 1 > /proc/sys/net/ipv4/ip_forward
      iptables -t nat -A PREROUTING -d ${address} -j DNAT --to 10.0.1.10
      iptables -t nat -A POSTROUTING -s 10.0.1.10 -j SNAT --to ${address}`,
    );
  }

  async function doctor(): Promise<string[]> {
    const { stdout, code } = await creel(fixture.lab).run(["doctor", "--cluster", "--json"]);
    const { findings } = JSON.parse(stdout) as { findings: Record<string, string>[] };
    assert.equal(code, findings.some(({ status }) => status === "missing") ? 1 : 0);
    return findings.map(({ status, name, found }) => `${status} ${name}: ${found}`);
  }
  const problems = async () => (await doctor()).filter((line) => !line.startsWith("ok"));

  before(async () => {
    await loadTestImages(fixture.lab);
    const [first, second] = fixture.lab.nodes.map(({ address }) => address);
    for (const { name } of fixture.lab.nodes) moveBehindNat(name);
    await run(`swarm init --advertise-addr ${first} --default-addr-pool 10.0.0.0/16`);
    const token = await run("swarm join-token -q manager");
    await run(
      `swarm join --token ${token} --advertise-addr ${second} --data-path-addr ${second} ${first}`,
      "node2",
    );
    await nodesReady(fixture.lab);
    await run("service create -q --name web --mode global -p 8080:8080 whoami");
  });
  afterEach(() => void onGateway("node2", "iptables -F FORWARD"));

  it("carry packets of published ports and encrypted networks, also after a restart", async () => {
    await replicasAnswer(fixture.lab, 8080, 2);
    await run("network create -d overlay --attachable --opt encrypted private");
    await run("service create -q --name vault --network private --constraint node.hostname==node2 whoami");
    await until("vault answers", () =>
      run("run --rm --network private busybox busybox timeout 5 wget -qO- http://vault:8080/"),
    );
    await restart(fixture.lab, "node2", "creeld");
    await until(
      "it is a manager again",
      async () => (await run("info -f {{.Swarm.ControlAvailable}}", "node2")) === "true",
    );
    await nodesReady(fixture.lab);
  });

  it("reach their cloud's hosts in the subnet of the ingress network, as do containers", async () => {
    assert.match(await run("network inspect ingress"), /"10\.0\.0\.0\/24"/);
    const received = () => Number(onGateway("node1", "iptables -vxnL INPUT").match(/^\s*(\d+).*dpt:53/m)![1]);
    onGateway("node1", "iptables -A INPUT -d 10.0.0.2 -p tcp --dport 53");
    const ask = "wget -qO- http://10.0.0.2:53/";
    assert.match(fixture.lab.exec("node1", ["busybox", ...ask.split(" ")]).stderr, /refused/);
    assert.equal(received(), 1);
    await docker(fixture.lab).fails(...`run --rm busybox ${ask}`.split(" "));
    assert.equal(received(), 2);
  });

  it("answer on ::1 for containers and services", async () => {
    await run("run -d --name own -p 8081:8080 whoami");
    for (const port of [8080, 8081])
      await until(`port ${port} answers`, async () =>
        /^hostname: /.test(shell("node1", `curl -sSgm 5 http://[::1]:${port}/`)),
      );
  });

  it("are checked by doctor, which names a closed port and lost packets", async () => {
    const [first, second] = fixture.lab.nodes.map(({ address }) => address);
    await until("all checks passed", async () => (await problems()).length === 0);
    const found = await doctor();
    assert.ok(
      found.includes(`ok node1: at ${first}:2377/tcp and ${first}:4789/udp, behind NAT`),
      found.join("\n"),
    );
    assert.ok(found.includes("ok 2 paths: connectivity and MTU checks passed"), found.join("\n"));
    onGateway("node2", "iptables -A FORWARD -p udp -m length --length 1360: -j DROP");
    onGateway("node2", "iptables -A FORWARD -d 10.0.1.10 -p tcp --dport 2387 -j DROP");
    assert.deepEqual(await problems(), [
      `poor node1 → node2: no connection to ${second}:2387/tcp`,
      "missing node1 → node2: packets of 1400 bytes are dropped; 1300 bytes get through",
      "missing node2 → node1: packets of 1400 bytes are dropped; 1300 bytes get through",
    ]);
    onGateway("node2", "iptables -F FORWARD; iptables -A FORWARD -p udp --dport 4789 -j DROP");
    onGateway("node2", `iptables -A FORWARD -d ${first} -p tcp --syn -j REJECT`);
    assert.deepEqual(await problems(), [
      `missing node1 → node2: no response from ${second}:4789/udp`,
      `missing node2 → node1: no connection to ${first}:2377/tcp`,
      `missing node2 → node1: no response from ${first}:4789/udp`,
    ]);
  });
});

describe("a node in an office with a VPN", () => {
  const configFile = join(tmpdir(), `creel-office-${process.pid}.json`);
  before(() => writeFileSync(configFile, "{}"));
  after(() => rmSync(configFile, { force: true }));
  const fixture = useLab({ nodes: 1, join: false, flags: ["--config-file", configFile] });
  const run = (line: string) => docker(fixture.lab).ok(...line.split(" "));
  const subnetOf = async (network: string) =>
    JSON.parse(await run(`network inspect ${network}`))[0].IPAM.Config[0].Subnet;
  const mtuOn = (network: string) => run(`run --rm --network ${network} busybox cat /sys/class/net/eth0/mtu`);
  async function configure(settings: object): Promise<void> {
    writeFileSync(configFile, JSON.stringify(settings));
    await restart(fixture.lab, "node1", "creeld", "engine");
  }

  before(async () => {
    await loadTestImages(fixture.lab);
    const router = fixture.lab.node("node1").address.replace(/\d+$/, "1");
    const routes = [
      "0.0.0.0/1 dev eth0",
      "128.0.0.0/1 dev eth0",
      `172.16.0.0/12 via ${router}`,
      `192.168.0.0/16 via ${router}`,
    ];
    const script = routes.map((route) => `ip route add ${route}`).join(";");
    shellOn(fixture.lab, "node1", `${script}; ip link set eth0 mtu 1420; ip link delete creel0`);
  });
  afterEach(async () => {
    await removeContainers(fixture.lab);
    await run("network prune -f");
  });

  it("has networks in spite of its routes, with the MTU of the uplink", async () => {
    await configure({});
    await run("network create own");
    assert.match(await subnetOf("own"), /^172\./);
    assert.deepEqual([await mtuOn("bridge"), await mtuOn("own")], ["1420", "1420"]);
  });

  it("follows bip, default-address-pools and mtu, once no container is in the way", async () => {
    const pools = [{ base: "100.70.0.0/23", size: 25 }];
    const settings = { bip: "100.70.0.9/24", "default-address-pools": pools, mtu: 1300 };
    await configure({});
    await run("run -d whoami");
    await configure(settings);
    assert.match(await run("info -f {{.Warnings}}"), /the network bridge keeps 172\.17\.0\.0\/16/);
    await removeContainers(fixture.lab);
    await configure(settings);
    assert.match(await run("run --rm busybox ip route"), /default via 100\.70\.0\.9 /);
    for (const name of ["one", "two"]) await run(`network create ${name}`);
    assert.deepEqual([await subnetOf("one"), await subnetOf("two")], ["100.70.1.0/25", "100.70.1.128/25"]);
    assert.match((await docker(fixture.lab).fails("network", "create", "three")).stderr, /fully subnetted/);
    assert.deepEqual([await mtuOn("bridge"), await mtuOn("one")], ["1300", "1300"]);
    const input = "FROM busybox\nRUN grep -x 1300 /sys/class/net/eth0/mtu\n";
    const built = await creel(fixture.lab).run(["build", "-"], { input });
    assert.equal(built.code, 0, built.stderr);
    await configure({ bip: "172.17.0.1/16" });
  });
});
