import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { creel, docker } from "../src/clients/cli.ts";
import { killProgram } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { removeContainers } from "../src/lab/cleanup.ts";
import { createCluster, joinCluster, leaveCluster } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";

describe("subnets and addresses", () => {
  const fixture = useLab({ nodes: 2, managers: 1, join: false });
  const run = (line: string, node = "node1") => docker(fixture.lab, node).ok(...line.split(" "));
  const refusal = async (line: string, node = "node1") =>
    (await docker(fixture.lab, node).fails(...line.split(" "))).stderr;
  const subnetOf = (network: string) =>
    until(`a subnet for ${network}`, async () => {
      const [{ IPAM }] = JSON.parse(await run(`network inspect ${network}`));
      return IPAM.Config[0]?.Subnet as string | undefined;
    });
  const ip = (node: string, line: string) => {
    const { code, stderr } = fixture.lab.exec(node, ["ip", ...line.split(" ")]);
    assert.equal(code, 0, stderr);
  };
  const addRoute = (node: string, subnet: string) => ip(node, `route add ${subnet} dev eth0 proto static`);

  before(() => loadTestImages(fixture.lab));
  afterEach(async () => {
    await leaveCluster(fixture.lab);
    await removeContainers(fixture.lab);
    await run("network prune -f");
    for (const { name } of fixture.lab.nodes) ip(name, "route flush proto static");
  });

  describe("of a node's networks", () => {
    it("avoid the host's routes, until no subnet is left", async () => {
      addRoute("node1", "172.18.0.0/15");
      addRoute("node1", "172.20.5.0/24");
      await run("network create first");
      assert.equal(await subnetOf("first"), "172.21.0.0/16");
      addRoute("node1", "172.16.0.0/12");
      addRoute("node1", "192.168.0.0/16");
      assert.match(await refusal("network create second"), /address pools have been fully subnetted/);
    });

    it("are refused if they overlap, with the other network's name", async () => {
      await run("network create --subnet 10.70.0.0/24 --ipv6 --subnet fd70::/64 taken");
      for (const flags of ["--subnet 10.70.0.0/16", "--ipv6 --subnet fd70::/48"])
        assert.match(await refusal(`network create ${flags} wide`), /Pool overlaps .* network taken/);
    });

    it("are created without host bits, with a warning, and must contain their IP range", async () => {
      const { stderr } = await creel(fixture.lab).run("network create --subnet 10.70.0.1/24 odd".split(" "));
      assert.match(stderr, /the subnet 10\.70\.0\.1\/24 has host bits: using 10\.70\.0\.0\/24/);
      assert.equal(await subnetOf("odd"), "10.70.0.0/24");
      const outside = "network create --subnet 10.71.0.0/24 --ip-range 10.72.0.0/25 outside".split(" ");
      assert.match(
        (await creel(fixture.lab).fails(...outside)).stderr,
        /10\.72\.0\.0\/25 is not in the subnet/,
      );
    });

    for (const [version, flags] of [
      ["IPv4", "--subnet 10.70.0.0/30"],
      ["IPv6", "--ipv6 --subnet fd70::/64 --gateway fd70::1 --ip-range fd70::8/128"],
    ]) {
      it(`run out only while containers use them (${version})`, async () => {
        await run(`network create ${flags} single`);
        for (let i = 0; i < 3; i++) await run("run --rm --network single busybox true");
        await run("run -d --name web --network single whoami");
        await run("restart -t0 web");
        assert.match(
          await refusal("run --rm --network single busybox true"),
          new RegExp(`no available ${version} addresses .* network single`),
        );
      });
    }

    it("have IP ranges and auxiliary addresses with IPv6 too", async () => {
      await run(
        "network create --ipv6 --subnet fd70::/64 --ip-range fd70::100/120 --aux-address nas=fd70::102 lan",
      );
      const [{ IPAM }] = JSON.parse(await run("network inspect lan"));
      assert.deepEqual(IPAM.Config[1], {
        Subnet: "fd70::/64",
        IPRange: "fd70::100/120",
        Gateway: "fd70::101",
        AuxiliaryAddresses: { nas: "fd70::102" },
      });
      const addresses = [];
      for (const name of ["one", "two"]) {
        await run(`run -d --name ${name} --network lan whoami`);
        addresses.push(await run(`inspect -f {{.NetworkSettings.Networks.lan.GlobalIPv6Address}} ${name}`));
      }
      assert.deepEqual(addresses, ["fd70::100", "fd70::103"]);
    });

    it("are refused with the name of whatever has them", async () => {
      await run(
        "network create --subnet 10.70.0.0/24 --aux-address nas=10.70.0.9 --ipv6 --subnet fd70::/64 lan",
      );
      await run("run -d --name web --network lan --ip 10.70.0.5 --ip6 fd70::5 whoami");
      await run("run -d --name other whoami");
      for (const [flag, owner] of [
        ["--ip 10.70.0.5", "container web"],
        ["--ip6 fd70:0::5", "container web"],
        ["--ip 10.70.0.1", "the gateway"],
        ["--ip6 fd70::1", "the gateway"],
        ["--ip 10.70.0.9", "the auxiliary host nas"],
      ])
        for (const line of [
          `run --rm --network lan ${flag} busybox true`,
          `network connect ${flag} lan other`,
        ])
          assert.match(await refusal(line), new RegExp(`Address already in use: \\S+: ${owner} has it`));
    });
  });

  describe("of the cluster's networks", () => {
    const warnings = (node: string) => run("info -f {{.Warnings}}", node);

    it("avoid the routes of all nodes, also for the ingress network", async () => {
      addRoute("node1", "10.0.0.0/23");
      addRoute("node2", "10.1.3.0/24");
      await createCluster(fixture.lab, { node2: "worker" });
      await run("network create -d overlay app");
      assert.deepEqual([await subnetOf("ingress"), await subnetOf("app")], ["10.1.0.0/24", "10.2.0.0/24"]);
      await run("service create -q --name web -p 8080:8080 whoami");
      for (const { name, address } of fixture.lab.nodes) {
        await until(`${name} answers`, () => requestWhoami(address, 8080));
        assert.doesNotMatch(await warnings(name), /ingress/);
      }
    });

    it("avoid at least the nodes' addresses if a route covers the whole pool", async () => {
      addRoute("node1", "10.0.0.0/8");
      const { address } = fixture.lab.node("node1");
      const own = Number(address.split(".")[2]);
      const subnet = (n: number) => `10.213.${n}.0/24`;
      const pools = [own, own + 1].map((n) => `--default-addr-pool ${subnet(n)}`).join(" ");
      await run(`swarm init --advertise-addr ${address} ${pools}`);
      assert.equal(await subnetOf("ingress"), subnet(own + 1));
    });

    it("are named in a warning on a node whose route overlaps the ingress network", async () => {
      await createCluster(fixture.lab);
      addRoute("node2", await subnetOf("ingress"));
      await joinCluster(fixture.lab, "node2", "worker");
      await until("the warning", async () =>
        /ingress network \(10\.0\.0\.0\/24\) overlaps .* route to 10\.0\.0\.0\/24/.test(
          await warnings("node2"),
        ),
      );
      assert.doesNotMatch(await warnings("node1"), /ingress/);
    });

    it("are refused with the name of whatever has them, and when none is left", async () => {
      await createCluster(fixture.lab, { node2: "worker" });
      await run("network create -d overlay --attachable --subnet 10.70.0.0/29 small");
      await run("service create -q --name web --replicas 3 --network small whoami");
      await run("run -d --name db --network small whoami", "node2");
      const attach = (flags: string) => refusal(`run --rm --network small ${flags}busybox true`);
      for (const [host, owner] of [
        [1, "the gateway"],
        [2, "service web"],
        [3, "task web\\.\\d"],
        [6, "container db on node node2"],
      ])
        assert.match(await attach(`--ip 10.70.0.${host} `), new RegExp(`is in use: ${owner} has it`));
      assert.match(await attach(""), /no address is left on network small \(10\.70\.0\.0\/29\)/);
      await run("service update -d --update-order start-first --env-add A=1 web");
      await until("the stuck update in the status", async () => {
        const { code, stdout } = await creel(fixture.lab).run(["status"]);
        return code === 1 && /the update of web is stuck\n.*no address is left on network small/.test(stdout);
      });
    });

    it("warn of the name default, which only services can use, and of options without effect", async () => {
      await createCluster(fixture.lab);
      const created = await creel(fixture.lab).run("network create -d overlay default".split(" "));
      assert.match(created.stderr, /only services can join it by this name/);
      await run("network rm default");
      const file = join(fixture.lab.dir, "compose.yaml");
      const option = "com.docker.network.bridge.gateway_mode_ipv4";
      const networks = `{default: {}, plain: {name: default, driver_opts: {${option}: routed}}}`;
      writeFileSync(
        file,
        `services: {web: {image: whoami, networks: [default, plain]}}\nnetworks: ${networks}`,
      );
      const { code, stdout, stderr } = await creel(fixture.lab).run(["up", "-p", "shop", "-f", file]);
      assert.equal(code, 0, stderr);
      assert.match(stdout + stderr, /network default: the option .*=routed has no effect/);
      await run("service create -q --name other --network default whoami");
      assert.equal(await run("network inspect -f {{.Scope}} default shop_default"), "swarm\nswarm");
      await run("service rm other shop_web");
      await until("its removal", () => run("network rm default"));
    });

    it("get a second subnet when they fill, while old and new tasks answer", async () => {
      const { lab } = fixture;
      await run(
        `swarm init --advertise-addr ${lab.node("node1").address} --default-addr-pool-mask-length 28`,
      );
      await joinCluster(lab, "node2", "worker");
      await run("network create -d overlay --attachable --ipv6 app");
      await run("service create -q --name web --replicas 2 --network app -p 8080:8080 whoami");
      await run("run -d --init --name old --network app busybox sleep 1000", "node2");
      const visit = (address: string) => requestWhoami(address, 8080, 60_000);
      for (const { address } of lab.nodes)
        await until("the published port", () => requestWhoami(address, 8080));

      let isScaled = false;
      const visitors = lab.nodes.map(async ({ address }) => {
        for (; !isScaled; await delay(20)) await visit(address);
      });
      const scaled = run("service scale web=16").finally(() => {
        isScaled = true;
      });
      await Promise.all([scaled, ...visitors]);
      const subnets = await run("network inspect -f {{range.IPAM.Config}}{{.Subnet}},{{end}} ingress app");
      assert.match(subnets, /^10\.0\.0\.0\/28,10\.255\.\d+\.0\/18,\n10\.0\.0\.16\/28,10\.255\.\d+\.0\/18,fd/);

      await killProgram(lab, "node2", "engine");
      await until("a new container", () => run("run -d --init --name new --network app busybox sleep 1000"));
      const [{ Endpoint }] = JSON.parse(await run("service inspect web"));
      const vips = Endpoint.VirtualIPs.map(({ Addr }: { Addr: string }) => Addr.split("/")[0]);
      for (const [client, node] of [
        ["old", "node2"],
        ["new", "node1"],
      ] as const) {
        for (const host of [
          vips.find((it: string) => /^10\.0\.0\.1[6-9]/.test(it)),
          `[${vips.find((it: string) => it.includes(":"))}]`,
        ]) {
          const seen = new Set<string>();
          await until(`all tasks from ${client} at ${host}`, async () => {
            const script = `for i in $(seq 32); do wget -qO- http://${host}:8080/; done`;
            const answers = await docker(lab, node).ok("exec", client, "sh", "-c", script);
            for (const name of answers.match(/^hostname: .*/gm) ?? []) seen.add(name);
            return seen.size === 16;
          });
        }
      }
      for (const { name, address } of lab.nodes) {
        const seen = new Set<string>();
        await until(`all tasks through ${name}`, async () => {
          for (let i = 0; i < 16; i++) seen.add((await requestWhoami(address, 8080)).hostname ?? "");
          return seen.size >= 16;
        });
      }
    });
  });
});
