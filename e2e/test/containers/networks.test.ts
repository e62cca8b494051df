import assert from "node:assert/strict";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { setResolvConf } from "../../src/lab/dns.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

/** A server for IPv4 and IPv6. */
const SERVE = "while :; do printf 'HTTP/1.0 200 OK\\r\\n\\r\\nhello' | nc -l -p 8080; done";

describe("networks of single containers", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  let cli: Cli;
  const start = (name: string, ...flags: string[]) =>
    cli.ok("run", "-d", "--name", name, ...flags, "busybox", "sleep", "1000");
  const address = (name: string, network: string) =>
    cli.ok("inspect", "-f", `{{(index .NetworkSettings.Networks "${network}").IPAddress}}`, name);
  const fetch = (url: string) => fixture.lab.exec("node1", ["curl", "-sm5", url]);

  before(async () => {
    setResolvConf(fixture.lab, "node1", "");
    cli = docker(fixture.lab);
    await loadTestImages(fixture.lab);
  });
  afterEach(async () => {
    const all = (await cli.ok("ps", "-aq")).split("\n").filter(Boolean);
    if (all.length > 0) await cli.ok("rm", "-f", ...all);
    await cli.ok("network", "prune", "-f");
  });

  it("give the default route to the highest priority, then by name, also while the container runs", async () => {
    for (const name of ["b", "a", "c"]) await cli.ok("network", "create", name);
    await cli.ok("network", "create", "--internal", "inner");
    await start("web", "--network", "inner");
    const routed = async (network?: string) => {
      const route = await cli.ok("exec", "web", "ip", "route");
      const gateway =
        network && (await cli.ok("network", "inspect", "-f", "{{(index .IPAM.Config 0).Gateway}}", network));
      assert.equal(/^default via (\S+)/m.exec(route)?.[1], gateway, `${network}: ${route}`);
    };
    await routed();
    await cli.ok("network", "connect", "b", "web");
    await routed("b");
    await cli.ok("network", "connect", "a", "web");
    await routed("a");
    await cli.ok("network", "connect", "--gw-priority", "1", "c", "web");
    await routed("c");
    assert.equal(await cli.ok("inspect", "-f", "{{.NetworkSettings.Networks.c.GwPriority}}", "web"), "1");
    await cli.ok("restart", "-t0", "web");
    await routed("c");
    await cli.ok("network", "disconnect", "c", "web");
    await routed("a");
    await cli.ok("network", "disconnect", "a", "web");
    await cli.ok("network", "disconnect", "b", "web");
    await routed();
  });

  it("keep published ports open when the network of the default route changes", async () => {
    await cli.ok("network", "create", "first");
    await cli.ok("network", "create", "second");
    await cli.ok("run", "-d", "--name", "web", "--network", "first", "-p", "18080:8080", "whoami");
    assert.equal(fetch("http://127.0.0.1:18080/").code, 0);
    await cli.ok("network", "connect", "second", "web");
    await cli.ok("network", "disconnect", "first", "web");
    assert.equal(fetch("http://127.0.0.1:18080/").code, 0);
    assert.match(await cli.ok("port", "web"), /8080\/tcp -> 0\.0\.0\.0:18080/);
    const taken = await cli.fails("run", "--rm", "-p", "18080:80", "busybox", "true");
    assert.match(taken.stderr, /port is already allocated: container web has it/);
  });

  it("have the options of bridges and of their addresses", async () => {
    const binding = "com.docker.network.bridge.host_binding_ipv4";
    await cli.ok("network", "create", "-o", `${binding}=127.0.0.1`, "local");
    await cli.ok("run", "-d", "--name", "web", "--network", "local", "-p", "18081:8080", "whoami");
    assert.match(await cli.ok("port", "web"), /8080\/tcp -> 127\.0\.0\.1:18081/);
    assert.equal(fetch("http://127.0.0.1:18081/").code, 0);
    assert.notEqual(fetch(`http://${fixture.lab.node("node1").address}:18081/`).code, 0);
    const bad = await cli.fails("network", "create", "-o", `${binding}=here`, "bad");
    assert.match(bad.stderr, /host_binding_ipv4: invalid IPv4 address: "here"/);

    const subnet = ["--subnet", "10.93.0.0/29"];
    const aux = ["--aux-address", "router=10.93.0.2", "--aux-address", "printer=10.93.0.3"];
    await cli.ok("network", "create", ...subnet, ...aux, "office");
    const config = await cli.ok(
      "network",
      "inspect",
      "-f",
      "{{json (index .IPAM.Config 0).AuxiliaryAddresses}}",
      "office",
    );
    assert.deepEqual(JSON.parse(config), { router: "10.93.0.2", printer: "10.93.0.3" });
    await start("desk", "--network", "office");
    assert.equal(await address("desk", "office"), "10.93.0.4");
    const used = await cli.fails(
      "run",
      "--rm",
      "--network",
      "office",
      "--ip",
      "10.93.0.2",
      "busybox",
      "true",
    );
    assert.match(used.stderr, /Address already in use/);

    const serial = "com.docker.network.ipam.serial=true";
    await cli.ok("network", "create", "--ipam-opt", serial, "turns");
    const look = ["run", "--rm", "--network", "turns", "busybox", "hostname", "-i"];
    assert.notEqual(await cli.ok(...look), await cli.ok(...look));
  });

  it("read options as Docker does, and warn of those without an effect", async () => {
    const option = (name: string) => ["-o", `com.docker.network.${name}`];
    await cli.ok("network", "create", ...option("bridge.enable_icc=0"), "apart");
    await cli.ok("run", "-d", "--name", "web", "--network", "apart", "whoami");
    const url = `http://${await address("web", "apart")}:8080/`;
    await until("the host gets an answer", async () => fetch(url).code === 0);
    await cli.fails(
      "run",
      "--rm",
      "--network",
      "apart",
      "busybox",
      "busybox",
      "timeout",
      "2",
      "wget",
      "-qO-",
      url,
    );

    const ignored = ["bridge.gateway_mode_ipv4=routed", "driver.mtu=big", "bridge.enable_icc=no"];
    const { code, stderr } = await creel(fixture.lab).run([
      "network",
      "create",
      ...ignored.flatMap(option),
      "odd",
    ]);
    assert.equal(code, 0);
    for (const name of ignored)
      assert.ok(stderr.includes(`com.docker.network.${name} has no effect`), stderr);
    for (const [name, error] of [
      ["driver.mtu=20", /invalid MTU 20: use a number from 68/],
      ["bridge.name=eth0", /eth0 already exists and is not a bridge: choose another name/],
    ] as const)
      assert.match((await cli.fails("network", "create", ...option(name), "bad")).stderr, error);
  });

  it("release the address of a container whose start is refused", async () => {
    await cli.ok("network", "create", "--subnet", "10.77.0.0/30", "single");
    const rest = fixture.lab.rest("node1");
    for (const [MacAddress, HostIp] of [
      ["nonsense", ""],
      ["", "nonsense"],
    ]) {
      const HostConfig = { NetworkMode: "single", PortBindings: { "80/tcp": [{ HostIp }] } };
      const { Id } = await rest.post<{ Id: string }>("/containers/create", {
        Image: "whoami",
        MacAddress,
        HostConfig,
      });
      assert.match((await cli.fails("start", Id)).stderr, /nonsense/);
    }
    await start("web", "--network", "single");
    assert.equal(await address("web", "single"), "10.77.0.2");
  });

  it("have IPv6 beside IPv4 and alone", async () => {
    await cli.ok("network", "create", "--ipv6", "--subnet", "fd93:1::/64", "both");
    await cli.ok("network", "create", "--ipv4=false", "--ipv6", "alone");
    const own = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{.GlobalIPv6Address}}{{end}}";
    const addresses = async (name: string) => (await cli.ok("inspect", "-f", own, name)).split(" ");
    for (const [network, port, ip6] of [
      ["both", "18082", ["--ip6", "fd93:1::7"]],
      ["alone", "18083", []],
    ] as const) {
      const publish = ["-p", `${port}:8080`];
      await cli.ok(
        "run",
        "-d",
        "--name",
        `web-${network}`,
        "--network",
        network,
        ...ip6,
        ...publish,
        ...["busybox", "sh", "-c", SERVE],
      );
      const [ipv4, ipv6] = await addresses(`web-${network}`);
      assert.equal(ipv4 !== "", network === "both");
      if (network === "both") assert.equal(ipv6, "fd93:1::7");
      assert.match(await cli.ok("port", `web-${network}`), new RegExp(`8080/tcp -> \\[::\\]:${port}`));
      const gateway = await cli.ok(
        "inspect",
        "-f",
        "{{range .NetworkSettings.Networks}}{{.IPv6Gateway}}{{end}}",
        `web-${network}`,
      );
      for (const url of [`http://[${ipv6}]:8080/`, `http://[${gateway}]:${port}/`])
        await until(url, async () => fetch(url).stdout === "hello");
      const look = await cli.run([
        "run",
        "--rm",
        "--network",
        network,
        "--dns-search",
        ".",
        "busybox",
        "nslookup",
        `web-${network}`,
      ]);
      assert.match(look.stdout, new RegExp(`^Address: ${ipv6}$`, "m"));
    }
    await cli.ok("restart", "-t0", "web-both", "web-alone");
    assert.equal((await addresses("web-both"))[1], "fd93:1::7");
    const [, restarted] = await addresses("web-alone");
    await until("the server", async () => fetch(`http://[${restarted}]:8080/`).stdout === "hello");
    const neither = await cli.fails("network", "create", "--ipv4=false", "neither");
    assert.match(neither.stderr, /IPv4 or IPv6 must be enabled/);
    const overlap = await cli.fails("network", "create", "--ipv6", "--subnet", "fd93::/16", "wide");
    assert.match(overlap.stderr, /Pool overlaps .* network both/);
  });

  it("can be those of the host's interfaces (macvlan)", async () => {
    const subnet = ["--subnet", "10.95.0.0/24", "--gateway", "10.95.0.254"];
    await cli.ok("network", "create", "-d", "macvlan", ...subnet, "-o", "parent=eth0", "lan");
    await cli.ok("run", "-d", "--name", "web", "--network", "lan", "whoami");
    const route = await cli.ok("run", "--rm", "--network", "lan", "busybox", "ip", "route");
    assert.match(route, /^default via 10\.95\.0\.254 /);
    const look = [
      "run",
      "--rm",
      "--network",
      "lan",
      "busybox",
      "busybox",
      "timeout",
      "5",
      "wget",
      "-qO-",
      "http://web:8080/",
    ];
    assert.match(await cli.ok(...look), /\w/);
    const missing = await cli.fails("network", "create", "-d", "macvlan", "-o", "parent=eth7", "bad");
    assert.match(missing.stderr, /no link eth7/);
    const mode = await cli.fails("network", "create", "-d", "macvlan", "-o", "macvlan_mode=fast", "bad");
    assert.match(mode.stderr, /invalid macvlan_mode "fast"/);
  });

  it("drop new connections of a container that fills the conntrack table, and of no other [long]", async () => {
    await cli.ok("network", "create", "--subnet", "10.96.0.0/24", "busy");
    await cli.ok("run", "-d", "--network", "busy", "-p", "18090:8080", "whoami");
    const id = await start("flooder", "--network", "busy");
    await start("neighbour", "--network", "busy");
    const asks = async (name: string) =>
      (await cli.run(["exec", name, "busybox", "timeout", "5", "wget", "-qO-", "http://10.96.0.1:18090/"]))
        .code === 0;
    await until("an answer", () => asks("flooder"));
    const setting = "/proc/sys/net/netfilter/nf_conntrack";
    const size = Number(fixture.lab.exec("node1", ["cat", `${setting}_max`]).stdout);
    const timeout = (seconds: number) =>
      fixture.lab.exec("node1", ["sh", "-c", `echo ${seconds} > ${setting}_udp_timeout`]);
    timeout(600);
    const inside = ["nsenter", "-n", "-t", await cli.ok("inspect", "-f", "{{.State.Pid}}", "flooder")];
    const flood = fixture.lab.exec("node1", [
      ...inside,
      "bash",
      "-c",
      `for ((n = 0; n < ${Math.ceil(size * 0.8)}; n++)); do echo > /dev/udp/10.96.0.1/$((n % 60000 + 1)); done`,
    ]);
    timeout(30);
    assert.equal(flood.code, 0, flood.stderr);
    const isNamed = async () =>
      (await cli.ok("info", "-f", "{{.Warnings}}")).includes(`${id.slice(0, 12)} fills the conntrack table`);
    await until("the warning", isNamed);
    assert.deepEqual([await asks("flooder"), await asks("neighbour")], [false, true]);
    assert.equal(fixture.lab.exec("node1", ["conntrack", "-F"]).code, 0);
    await until("the end of the warning", async () => !(await isNamed()));
    assert.ok(await asks("flooder"));
  });

  it("refuse packets with the address of a neighbour", async () => {
    await cli.ok("network", "create", "--subnet", "10.94.0.0/24", "street");
    await start("victim", "--network", "street");
    await start("thief", "--network", "street", "--cap-add", "NET_ADMIN");
    const victim = await address("victim", "street");
    await start("friend", "--network", "street");
    const take = `ip addr add ${victim}/24 dev eth0; ip link set eth0 down; ip link set eth0 up; nc -l -p 80 </dev/null`;
    await cli.ok("exec", "-d", "thief", "sh", "-c", take);
    await cli.ok("exec", "-d", "victim", "sh", "-c", "while :; do echo victim | nc -l -p 80; done");
    for (let i = 0; i < 3; i++) {
      const said = await cli.ok("exec", "friend", "sh", "-c", `sleep 1; nc -w 3 ${victim} 80 </dev/null`);
      assert.equal(said, "victim");
    }
  });
});
