import assert from "node:assert/strict";
import { creel, docker } from "../src/clients/cli.ts";
import { killProgram } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { requireStatus, until } from "../src/wait.ts";

const ASK_UDP = `const [address, port] = process.argv.slice(1);
const socket = require("dgram").createSocket(address.includes(":") ? "udp6" : "udp4");
socket.on("message", (answer) => { console.log(String(answer)); process.exit(); });
socket.bind(5000, () => socket.connect(port, address, () => socket.send("?")));
setTimeout(() => process.exit(1), 3000);`;

describe("published ports of containers without IPv6", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  const succeeds = (node: string, line: string) => fixture.lab.exec(node, ["sh", "-ec", line]).code === 0;
  const answers = (host: string, port: number) => succeeds("node2", `curl -gfsm3 http://${host}:${port}/`);
  const run = (line: string) => creel(fixture.lab).ok(...line.split(" "));

  const create = "service create -q --update-monitor=1ms --constraint";
  /** The body of a response to a request from a node. */
  const get = (node: string, url: string): Promise<string> =>
    until(url, async () => fixture.lab.exec(node, ["curl", "-gfsm3", `http://${url}`]).stdout || undefined);

  before(async () => {
    await loadTestImages(fixture.lab);
    for (const [node, address] of [
      ["node1", "fd77::1"],
      ["node1", "fd77::11"],
      ["node2", "fd77::2"],
    ] as const)
      assert.ok(
        succeeds(
          node,
          `echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip address add ${address}/64 dev eth0 nodad`,
        ),
      );
  });

  it("serve TCP and UDP on each IPv6 address of the node, unless they name 0.0.0.0", async () => {
    const { lab } = fixture;
    await run(
      `${create} node.hostname==node2 --name web -p 8080:8080 -p 8080:8080/udp -p 0.0.0.0:9080:8080 whoami`,
    );
    await run(`${create} node.hostname==node1 --name local -p mode=host,published=8081,target=8080 whoami`);
    await run("run -d --name single -p 8082:8080 -p 0.0.0.0:9082:8080 whoami");
    assert.match(await run("port single"), /\[::\]:8082/);
    const check = async () => {
      for (const address of ["fd77::1", "fd77::11"]) {
        for (const port of [8080, 8081, 8082])
          await until(`${address} ${port}`, async () => answers(`[${address}]`, port));
        await until(`UDP to ${address}`, async () =>
          succeeds("node2", `${process.execPath} -e '${ASK_UDP}' ${address} 8080`),
        );
      }
      for (const port of [9080, 9082]) {
        await until(`port ${port}`, async () => answers(lab.node("node1").address, port));
        assert.ok(!answers("[fd77::1]", port));
      }
    };
    await check();
    for (const port of [8080, 8081, 8082])
      assert.match(await get("node2", `[fd77::1]:${port}`), /^client: 240\./m);
    assert.match(await run("service inspect --pretty web"), /Families: IPv4, IPv6\n.*Families: IPv4\n/s);
    await killProgram(lab, "node1", "engine");
    await check();
    await run("service update -d --publish-rm 8080 --publish-add [::]:9080:8080 web");
    await until("the port opens", async () => answers("[fd77::1]", 9080));
  });

  it("show the visitor's address to a task with IPv6, and `status` reports a rule that covers only IPv4", async () => {
    assert.ok(
      succeeds("node2", "iptables -N DOCKER-USER; iptables -A DOCKER-USER -p tcp --dport 8080 -j DROP"),
    );
    await run("network create -d overlay --ipv6 six");
    const ports = "-p 8084:8080 -p [::1]:8086:8080 -p [fd77::1]:8087:8080 -p [fd77::2]:8088:8080";
    await run(`${create} node.hostname==node2 --name six --network six ${ports} whoami`);
    assert.match(await get("node2", "[fd77::1]:8084"), /^client: \[fd77::2\]:/m);
    await until("the risk is reported", async () => {
      const { stdout } = await creel(fixture.lab).run(["status"]);
      return /DOCKER-USER rules of node2 do not cover IPv6.*8084\/tcp, 8088\/tcp/.test(stdout);
    });
    assert.ok(succeeds("node2", "iptables -F DOCKER-USER"));
  });

  it("belong to an address, so services can share a number", async () => {
    const ports = {
      first: "-p 127.0.0.1:8085:8080 -p [::1]:8085:8080",
      second: `-p ${fixture.lab.node("node1").address}:8085:8080 -p [fd77::1]:8085:8080`,
    };
    await Promise.all(
      Object.entries(ports).map(([name, flags]) =>
        run(`${create} node.hostname==node2 --name ${name} -e NAME=${name} ${flags} whoami`),
      ),
    );
    await run("run -d -e NAME=third -p [fd77::11]:8085:8080 whoami");
    for (const [node, host, name] of [
      ["node1", "127.0.0.1", "first"],
      ["node1", "[::1]", "first"],
      ["node2", fixture.lab.node("node1").address, "second"],
      ["node2", "[fd77::1]", "second"],
      ["node2", "[fd77::11]", "third"],
    ] as const)
      assert.equal((await get(node, `${host}:8085/env/NAME`)).trim(), name);
    assert.ok(!answers("[fd77::2]", 8085) && !answers(fixture.lab.node("node2").address, 8085));
    const { stderr } = await creel(fixture.lab).fails(..."service create -d -p 8085:80 whoami".split(" "));
    assert.match(stderr, /8085.* already in use/);
  });
});

describe("IPv6 in a cluster", () => {
  const fixture = useLab({ nodes: 3, managers: 1 });
  const on = (node: string) => docker(fixture.lab, node);
  const run = (line: string, node = "node1") => on(node).ok(...line.split(" "));
  const shell = (node: string, line: string) => {
    const { code, stdout, stderr } = fixture.lab.exec(node, ["sh", "-ec", line]);
    requireStatus(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  const curl = (node: string, host: string) =>
    until(`${host} from ${node}`, async () => shell(node, `curl -gsSm3 http://${host}/`));
  const wget = (host: string) =>
    until(host, () => run(`exec client busybox timeout 3 wget -qO- http://${host}/`));
  const udp = (address: string, port: number) =>
    until(`UDP to ${address}`, async () =>
      shell("node3", `${process.execPath} -e '${ASK_UDP}' ${address} ${port}`),
    );
  const SERVICE = "service create -d --constraint node.hostname==node2 --name";

  before(async () => {
    await loadTestImages(fixture.lab);
    for (const n of [1, 2, 3])
      shell(
        `node${n}`,
        `echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip address add fd77::${n}/64 dev eth0 nodad`,
      );
    const removed = await on("node1").run(["network", "rm", "ingress"], { input: "y\n" });
    assert.equal(removed.code, 0, removed.stderr);
    // The nodes reach another machine by their default route, and the ingress network has its subnet.
    shell("node3", "ip address add fd78::99/128 dev eth0 nodad");
    shell("node1", "ip route add default via fd77::3");
    await run("network create -d overlay --ingress --ipv6 --subnet fd78::/64 ingress");
  });
  afterEach(async () => {
    await run("rm -f client");
    const services = await run("service ls -q");
    if (services !== "") await on("node1").ok("service", "rm", ...services.split("\n"));
  });

  it("overlay networks have it beside IPv4, with virtual and static addresses", async () => {
    await run("network create -d overlay --attachable --ipv6 --subnet 10.66.0.0/24 --subnet fd66::/64 both");
    await run(`${SERVICE} web --replicas 2 --network both whoami`);
    await run("run -d --name client --network both --ip6 fd66::70 busybox sleep 1000");
    const [{ Endpoint }] = JSON.parse(await run("service inspect web"));
    assert.deepEqual(
      Endpoint.VirtualIPs.map(({ Addr }: { Addr: string }) => Addr),
      ["10.66.0.2/24", "fd66::2/64"],
    );
    assert.match(await wget("10.66.0.2:8080"), /^client: 10\.66\.0\.112:/m);
    const tasks = new Set<string>();
    await until("both tasks answer", async () => {
      const answer = await wget("[fd66::2]:8080");
      // This holds for every response.
      assert.match(answer, /^client: \[fd66::70\]:/m);
      return tasks.add(/^address: (.*)/m.exec(answer)![1]!).size === 2;
    });
    // neighbour discovery between addresses that the balancer has connected
    for (const task of [3, 4]) await wget(`[fd66::${task}]:8080`);
    assert.match(await run("exec client nslookup -type=AAAA web."), /^Address: fd66::2$/m);
    assert.match(
      await creel(fixture.lab).ok("why", "endpoint", "fd66::2"),
      /10\.66\.0\.2, fd66::2 → 2 tasks/,
    );
    await killProgram(fixture.lab, "node1", "engine");
    await wget("[fd66::2]:8080");
    await run("service scale -d web=0");
    await until("a refusal", async () => {
      const { stderr } = await on("node1").run(
        "exec client busybox timeout 3 wget -qO- http://[fd66::2]:8080/".split(" "),
      );
      return /Connection refused/.test(stderr);
    });
  });

  it("overlay networks have it alone, also encrypted [long]", async () => {
    await creel(fixture.lab).ok(
      ..."network create -d overlay --attachable --ipv6 --ipv4=false -o encrypted alone".split(" "),
    );
    await run(`${SERVICE} web --network alone whoami`);
    await run("run -d --name client busybox sleep 1000");
    await run("network connect alone client");
    const { IPAddress, GlobalIPv6Address } = JSON.parse(await run("inspect client"))[0].NetworkSettings
      .Networks.alone;
    assert.equal(IPAddress, "");
    assert.ok((await wget("web:8080")).includes(`client: [${GlobalIPv6Address}]:`));
    assert.equal(
      (await run("exec client busybox timeout 20 wget -qO- http://web:8080/bytes/300000")).length,
      300_000,
    );
    const [{ EnableIPv4, IPAM }] = JSON.parse(await run("network inspect alone"));
    assert.deepEqual([EnableIPv4, IPAM.Config.length], [false, 1]);
  });

  it("any node answers on a published port, and the task sees the client's address", async () => {
    await run(`${SERVICE} web -p 8080:8080 -p 8080:8080/udp whoami`);
    for (const n of [1, 2, 3]) {
      assert.match(await curl("node3", `[fd77::${n}]:8080`), /^client: \[fd77::3\]:/m);
      await udp(`fd77::${n}`, 8080);
      for (const loopback of ["[::1]", "127.0.0.1"]) await curl(`node${n}`, `${loopback}:8080`);
    }
    assert.match(shell("node1", "ip -6 route get fd78::99"), /via fd77::3 dev eth0/);
    assert.doesNotMatch(shell("node1", "ip -6 address; ip -6 route"), /fd78/);
    assert.match(
      shell("node3", "curl -gsSm10 --interface fd78::99 http://[fd77::1]:8080/"),
      /^client: \[fd78::99\]:/m,
    );
    assert.equal(shell("node3", "curl -gsSm20 http://[fd77::1]:8080/bytes/300000").length, 300_000);
    await run("network create --ipv6 local");
    await run("run -d --name client --network local busybox sleep 1000");
    for (const n of [1, 2]) await wget(`[fd77::${n}]:8080`);
    // The client keeps its port, so its tracked connection must follow the new task.
    const before = await udp("fd77::1", 8080);
    await run("service update -d --force web");
    await until("the new task answers", async () => (await udp("fd77::1", 8080)) !== before, 25_000);
  });

  it("a task without a default route answers UDP, and refuses connections to closed ports [long]", async () => {
    await run("network create -d overlay --internal inner");
    await run(`${SERVICE} web --network inner -p 8082:8080/udp -p 8083:9 whoami`);
    for (const address of ["fd77::1", fixture.lab.node("node1").address]) {
      await udp(address, 8082);
      const host = address.includes(":") ? `[${address}]` : address;
      const REFUSED = 7;
      assert.equal(fixture.lab.exec("node3", ["curl", "-gsm10", `http://${host}:8083/`]).code, REFUSED);
    }
  });

  it("macvlan networks have it [long]", async () => {
    await run("network create -d macvlan -o parent=eth0 --ipv4=false --subnet fd77::/64 lan");
    await run("run -d --name client --network lan --ip6 fd77::70 whoami");
    assert.match(await curl("node3", "[fd77::70]:8080"), /^client: \[fd77::3\]:/m);
  });

  it("impossible subnets and addresses are refused [long]", async () => {
    const create = "network create -d overlay --attachable";
    await run(`${create} --subnet 10.67.0.0/24 --subnet fd67::/64 --gateway fd67::1 taken`);
    for (const [line, error] of [
      [`${create} --subnet fd67::/48 x`, /overlaps .* network taken/],
      [`${create} --subnet fd68::5/64 x`, /it should be fd68::\/64/],
      [`${create} --subnet fd68::/124 x`, /use \/120 or larger/],
      [`${create} --subnet fe80::/64 x`, /use an IPv6 range/],
      [`${create} --subnet fd68::/64 --gateway fd68::9 x`, /use fd68::1/],
      [`${create} --ipv6 -o com.docker.network.driver.mtu=1200 x`, /from 1280/],
      [`${create} --ipv4=false x`, /IPv4 or IPv6 must be enabled/],
      ["run --rm --network taken --ip6 fd67::1000 busybox true", /first 256 addresses of fd67::\/64/],
      [
        "run --rm --network taken --ip 10.67.0.8 --ip6 fd67::9 busybox true",
        /10\.67\.0\.8 comes with fd67::8/,
      ],
    ] as const)
      assert.match((await on("node1").fails(...line.split(" "))).stderr, error);
  });
});
