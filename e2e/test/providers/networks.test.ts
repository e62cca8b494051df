import assert from "node:assert/strict";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { type Cloud, publicAddress, useCloud } from "../../src/lab/cloud.ts";
import { eventually, requireStatus } from "../../src/wait.ts";

const SECRET = "card-4111-1111";
const NODES = ["node1", "node2"];

/** Runs `creel` on the user's computer, and returns all its output. */
async function run(cloud: Cloud, line: string): Promise<string> {
  const { code, stdout, stderr } = await cloud.creel.run(line.split(" "), { timeout: 400_000 });
  requireStatus(code, 0, `${line}: ${stdout}${stderr}`);
  return stdout + stderr;
}

const onNode1 = (cloud: Cloud, line: string): Promise<string> => creel(cloud.lab).ok(...line.split(" "));

/** A server on the worker with a network, a published port and a route, and a client on node1. */
async function deploy(cloud: Cloud): Promise<void> {
  await onNode1(cloud, "network create -d overlay --attachable shop");
  const route = "-l creel.http.hosts=shop.internal -l creel.http.https=off -l creel.http.port=8080";
  await onNode1(
    cloud,
    `service create -q --name web --network shop -p 8080:8080 -e CARD=${SECRET} ${route} --constraint node.role==worker whoami`,
  );
  await onNode1(cloud, "run -d --name client --network shop busybox sleep 10000");
}

/** The paths from node1 to that server on which the provider can read the response. All must carry large responses. */
async function readableWays(cloud: Cloud): Promise<string[]> {
  const curl = async (args: string): Promise<string> =>
    cloud.lab.sh("node1", `curl -fsS --noproxy '*' -m 20 ${args}`);
  const ways: Record<string, (path: string) => Promise<string>> = {
    network: (path) => onNode1(cloud, `exec client busybox timeout 20 wget -qO- http://web:8080${path}`),
    port: (path) => curl(`http://127.0.0.1:8080${path}`),
    route: (path) => curl(`-H 'Host: shop.internal' http://127.0.0.1${path}`),
  };
  const readable: string[] = [];
  for (const [name, get] of Object.entries(ways)) {
    await eventually(`a large response by the ${name}`, async () =>
      assert.equal((await get("/bytes/200000")).length, 200_000),
    );
    const wire = await cloud.record(async () => assert.equal(await get("/env/CARD"), SECRET));
    if (wire.includes(SECRET)) readable.push(name);
  }
  const large = `-H 'Cookie: ${"x".repeat(3000)}' http://${publicAddress("node1")}:8080/bytes/200000`;
  assert.equal(cloud.curl(large).length, 200_000);
  return readable;
}

const isHealthy = (cloud: Cloud): Promise<void> =>
  eventually("doctor and status pass", async () => {
    assert.match(await onNode1(cloud, "doctor --cluster"), /all checks passed/);
    assert.match(await onNode1(cloud, "status"), /All is well/);
  });

describe("servers with only public addresses", function () {
  this.timeout(900_000);
  const cloud = useCloud(2);

  it("encrypt networks, published ports and routes, and warn of a shared host name", async () => {
    for (const node of NODES) cloud().addPublic(node);
    cloud().lab.sh("node2", "hostname node1");
    await run(cloud(), "cluster create prod root@node1");
    const added = await run(cloud(), "node add root@node2");
    assert.match(added, /Warning: 2 nodes have the host name node1/);
    assert.doesNotMatch(added, /not encrypted/);
    await deploy(cloud());
    assert.match(await onNode1(cloud(), "network inspect ingress"), /"10\.1\.0\.0\/24"/);
    assert.deepEqual(await readableWays(cloud()), []);
    await eventually("doctor finds only the host name", async () => {
      assert.match(
        await onNode1(cloud(), "doctor --cluster"),
        /node1 \(\w{12}\).*2 nodes have this hostname.*\n1 to review$/s,
      );
      assert.match(await onNode1(cloud(), "status"), /All is well/);
    });
  });
});

describe("a server with a public address that joins by hand [long]", function () {
  this.timeout(900_000);
  const cloud = useCloud(2);

  it("turns encryption on in a cluster that began on a private address", async () => {
    for (const node of NODES) cloud().addPublic(node);
    await onNode1(cloud(), `swarm init --advertise-addr ${cloud().lab.node("node1").address}`);
    await onNode1(cloud(), "node set-address pub");
    const isEncrypted = async () =>
      /"Encrypted": true/.test(await onNode1(cloud(), "network inspect ingress"));
    assert.equal(await isEncrypted(), false);
    const token = await onNode1(cloud(), "swarm join-token -q worker");
    const manager = `${publicAddress("node1")}:2377`;
    await creel(cloud().lab, "node2").ok(
      "swarm",
      "join",
      "--token",
      token,
      "--advertise-addr",
      "pub",
      manager,
    );
    await deploy(cloud());
    assert.equal(await isEncrypted(), true);
    assert.deepEqual(await readableWays(cloud()), []);
  });
});

describe("servers with a public /32 and a private network [long]", function () {
  this.timeout(900_000);
  const cloud = useCloud(2);

  it("use the private one, and can move to public addresses and encrypt while they serve", async () => {
    for (const node of NODES) {
      cloud().addPublic(node);
      cloud().addPrivate(node);
    }
    assert.match(await run(cloud(), "cluster create prod root@node1"), /manager at 10\.0\.0\.11/);
    assert.match(await run(cloud(), "node add root@node2"), /worker at 10\.0\.0\.12/);
    const file = join(cloud().laptop.dir, "ci.context");
    await run(cloud(), `user add ci --role viewer --output ${file}`);
    await run(cloud(), `context import ci ${file}`);
    assert.match(await run(cloud(), "context inspect ci"), /"Host": "tcp:..203\.0\.113\.1:2378/);
    await run(cloud(), "-c ci service ls");
    await deploy(cloud());
    await isHealthy(cloud());

    for (const node of NODES) await creel(cloud().lab, node).ok("node", "set-address", "pub");
    const advice = /not encrypted.*node1 at 203\.0\.113\.1[\s\S]*creel swarm update --encrypt-traffic/;
    await eventually("status names it", async () =>
      assert.match((await cloud().creel.fails("status")).stdout, advice),
    );
    assert.match(await run(cloud(), "node add root@node2"), advice);
    assert.deepEqual(await readableWays(cloud()), ["network", "port"]);
    const tasks = await onNode1(cloud(), "service ps -q web");
    await run(cloud(), "swarm update --encrypt-traffic");
    await eventually("nothing is readable", async () => assert.deepEqual(await readableWays(cloud()), []));
    await isHealthy(cloud());
    assert.equal(await onNode1(cloud(), "service ps -q web"), tasks);
  });
});

describe("an unencrypted cluster that loses its private network [long]", function () {
  this.timeout(900_000);
  const cloud = useCloud(2);

  it("sends no clear text through the public interface, unless that has the private address", async () => {
    for (const node of NODES) {
      cloud().addPublic(node);
      cloud().addPrivate(node);
    }
    await run(cloud(), "cluster create prod root@node1 root@node2");
    await onNode1(cloud(), "network create -d overlay --attachable shop");
    const start = "run -d --network shop --name";
    await creel(cloud().lab, "node2").ok(...`${start} server busybox sleep 10000`.split(" "));
    await onNode1(cloud(), `${start} client busybox sleep 10000`);
    const sh = (script: string): string => cloud().lab.sh("node1", script);
    const isReadable = async (): Promise<boolean> => {
      const ping = "exec client busybox ping -c 2 -W 1 -p 51 server".split(" ");
      const wire = await cloud().record(async () =>
        assert.match((await creel(cloud().lab).run(ping)).stdout, /2 packets transmitted/),
      );
      return wire.includes("Q".repeat(16));
    };
    const flows = (): Promise<void> => eventually("packets leave", async () => assert.ok(await isReadable()));

    await flows();
    for (const fault of ["ip route del 10.0.0.0/16", "ip link set priv down"]) {
      sh(fault);
      assert.equal(await isReadable(), false, fault);
      sh("ip link set priv up; ip route add 10.0.0.0/16 via 10.0.0.1 dev priv onlink");
      await flows();
    }
    // As at providers whose machines have one interface for both networks.
    sh("ip address add 10.0.0.11/32 dev pub; ip link del priv");
    await flows();
  });
});

describe("a server that gets a private network later [long]", function () {
  this.timeout(900_000);
  const cloud = useCloud(2);

  it("moves there when the second node joins", async () => {
    for (const node of NODES) cloud().addPublic(node);
    await run(cloud(), "cluster create prod root@node1 --default-addr-pool 10.200.0.0/16");
    for (const node of NODES) cloud().addPrivate(node);
    cloud().outside("iptables -A provider -i pub+ -o pub+ -p udp -j DROP");
    assert.match(
      await run(cloud(), "node add root@node2"),
      /worker at 10\.0\.0\.12[\s\S]*node1 now advertises 10\.0\.0\.11/,
    );
    await deploy(cloud());
    assert.match(await onNode1(cloud(), "network inspect shop"), /"10\.200\.1\.0\/24"/);
    assert.deepEqual(await readableWays(cloud()), []);
    await isHealthy(cloud());
  });
});

describe("a server beside Swarm's ports, and a second one outside its private network [long]", function () {
  this.timeout(900_000);
  const cloud = useCloud(2);

  it("use other ports, public addresses and encryption", async () => {
    for (const node of NODES) cloud().addPublic(node);
    cloud().addPrivate("node1");
    const listen = `dgram.createSocket("udp4").bind(7946, () => net.createServer((each) => each.destroy()).listen(2377))`;
    cloud().lab.sh(
      "node1",
      `ip link add swarm type vxlan id 4096 dstport 4789; ip link set swarm up
      setsid ${process.execPath} -e '${listen}' >/dev/null 2>&1 &
      until ss -ltn | grep -q :2377; do sleep 0.2; done`,
    );
    const { stderr } = await cloud().creel.fails("cluster", "create", "prod", "root@node1");
    const [, options] =
      /Docker Swarm uses 2377\/tcp and 4789\/udp .* create the cluster with (.*)/.exec(stderr) ??
      assert.fail(stderr);
    await run(cloud(), `cluster create prod root@node1 ${options}`);
    assert.match(await run(cloud(), "node add root@node2"), /node1 now advertises 203\.0\.113\.1:2477/);
    await deploy(cloud());
    assert.deepEqual(await readableWays(cloud()), []);
    await isHealthy(cloud());
    assert.match(
      await onNode1(cloud(), "doctor --cluster"),
      /203\.0\.113\.2:2477\/tcp and 203\.0\.113\.2:4890\/udp/,
    );
  });
});
