import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { docker } from "../src/clients/cli.ts";
import { killNow, killProgram, nodeState } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { hostProcesses } from "../src/inspect/processes.ts";
import { recordWire } from "../src/inspect/wire.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";

describe("overlay networks between nodes", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  const on = (node: string) => docker(fixture.lab, node);
  const wget = (from: string, url: string) =>
    on("node1").run(["exec", from, "busybox", "timeout", "10", "wget", "-qO-", url]);

  /** Runs whoami on node2 and a client on node1, both on the network. */
  async function runPair(network: string): Promise<void> {
    await on("node2").ok("run", "-d", "--name", `server-${network}`, "--network", network, "whoami");
    await on("node1").ok(
      "run",
      "-d",
      "--name",
      `client-${network}`,
      "--network",
      network,
      "busybox",
      "sleep",
      "1000",
    );
    await answers(network);
  }

  const answers = (network: string) =>
    until(
      `the server on ${network} answers`,
      async () => (await wget(`client-${network}`, `http://server-${network}:8080/`)).code === 0,
    );

  /** Asks for more than fits into one packet. */
  async function transferLarge(network: string): Promise<void> {
    const { stdout, stderr } = await wget(`client-${network}`, `http://server-${network}:8080/bytes/300000`);
    assert.equal(stdout.length, 300_000, stderr);
  }

  async function removePair(network: string): Promise<void> {
    await on("node1").ok("rm", "-f", `client-${network}`);
    await on("node2").ok("rm", "-f", `server-${network}`);
    await on("node1").ok("network", "rm", network);
  }

  before(() => loadTestImages(fixture.lab));

  it("carry their payload in clear, and encrypted with --opt encrypted", async () => {
    await on("node1").ok("network", "create", "-d", "overlay", "--attachable", "clear");
    await on("node1").ok(
      "network",
      "create",
      "-d",
      "overlay",
      "--attachable",
      "--opt",
      "encrypted",
      "private",
    );
    for (const network of ["clear", "private"]) {
      await runPair(network);
      const wire = await recordWire(fixture.lab, "node1", async () => {
        await wget(`client-${network}`, `http://server-${network}:8080/env/PAYLOAD_OF_${network}`);
        await transferLarge(network);
      });
      assert.ok(wire.length > 300_000, `the wire carried ${wire.length} bytes`);
      assert.equal(wire.includes(`PAYLOAD_OF_${network}`), network === "clear", network);
    }
    const options = await on("node1").ok("network", "inspect", "-f", "{{json .Options}}", "private");
    assert.equal((JSON.parse(options) as { encrypted: string }).encrypted, "");
    await removePair("clear");
    await removePair("private");
  });

  it("get new keys from the managers with the root CA, and lose no packet [long]", async () => {
    const cli = on("node1");
    const id = await cli.ok(..."network create -d overlay --attachable --opt encrypted rotated".split(" "));
    await runPair("rotated");
    const record = (node: string) => join(fixture.lab.execRoot(node), `net/networks/${id}.json`);
    const keyOn = (node: string) => /"preshared_key":\[(.*?)\]/.exec(readFileSync(record(node), "utf8"))?.[1];
    const sharedKey = (old?: string) =>
      until("both nodes have a new key", async () => {
        const key = keyOn("node1");
        return key !== old && key === keyOn("node2") && key;
      });
    const first = await sharedKey();
    assert.equal(statSync(record("node1")).mode & 0o777, 0o600);

    await cli.ok(
      ..."run -dt --name ping --network rotated busybox busybox ping -i 0.02 server-rotated".split(" "),
    );
    const answered = async () =>
      [...(await cli.ok("logs", "ping")).matchAll(/seq=(\d+) /g)].map(([, n]) => Number(n));
    const start = await until("ping is answered", async () => (await answered()).at(-1) || false);
    await cli.ok("swarm", "ca", "--rotate", "--quiet");
    await sharedKey(first);
    const end = (await answered()).at(-1)! + 50;
    await until("ping is answered with the new key", async () => (await answered()).at(-1)! > end);
    assert.equal((await answered()).filter((n) => n >= start && n < end).length, end - start);
    await cli.ok("rm", "-f", "ping");
    await removePair("rotated");
  });

  it("with --internal have no way out, but answer on published ports", async () => {
    const outside = createServer((_, response) => response.end("outside"));
    const gateway = fixture.lab.node("node1").address.replace(/\d+$/, "1");
    await new Promise<void>((resolve) => outside.listen(0, gateway, resolve));
    const url = `http://${gateway}:${(outside.address() as AddressInfo).port}/`;
    try {
      const cli = on("node1");
      await cli.ok("network", "create", "-d", "overlay", "--internal", "inner");
      await cli.ok("network", "create", "-d", "overlay", "outer");
      const here = ["--constraint", "node.hostname==node1"];
      const idle = ["busybox", "sleep", "1000"];
      const create = (name: string, ...words: string[]) =>
        cli.ok("service", "create", "-q", "--name", name, ...here, ...words);
      await create("inside", "--network", "inner", ...idle);
      await create("both", "--network", "inner", "--network", "outer", ...idle);
      await create("web", "--network", "inner", "-p", "8085:8080", "whoami");
      const asks = async (service: string, address: string) => {
        const task = await cli.ok("ps", "-q", "-f", `label=com.docker.swarm.service.name=${service}`);
        return (await cli.run(["exec", task, "busybox", "timeout", "3", "wget", "-qO-", address])).stdout;
      };
      assert.equal(await asks("both", url), "outside");
      assert.equal(await asks("inside", url), "");
      assert.notEqual(await asks("inside", "http://web:8080/"), "");
      assert.ok((await requestWhoami(fixture.lab.node("node2").address, 8085)).hostname);
      const host = ["--publish", "mode=host,target=8080,published=8086", "whoami"];
      const refused = await cli.fails("service", "create", "--network", "inner", ...host);
      assert.match(refused.stderr, /cannot be published in host mode/);
      await cli.ok("service", "rm", "inside", "both", "web");
      await until(
        "they are removed",
        async () => (await cli.run(["network", "rm", "inner", "outer"])).code === 0,
      );
    } finally {
      outside.close();
    }
  });

  it("have the requested MTU and addresses, and pass full packets even if the MTU is too large [long]", async () => {
    const cli = on("node1");
    const create = ["network", "create", "-d", "overlay", "--attachable"];
    const mtu = (bytes: number) => ["--opt", `com.docker.network.driver.mtu=${bytes}`];
    const range = [
      "--subnet",
      "10.77.0.0/24",
      "--ip-range",
      "10.77.0.64/26",
      "--aux-address",
      "host=10.77.0.66",
    ];
    await cli.ok(...create, ...mtu(1200), ...range, "small");
    await cli.ok(...create, ...mtu(9000), "large");
    await cli.ok(...create, ...mtu(1500), "--opt", "encrypted", "sealed");
    for (const [network, bytes] of [
      ["small", 1200],
      ["large", 9000],
      ["sealed", 1500],
    ] as const) {
      await runPair(network);
      assert.match(
        await cli.ok("exec", `client-${network}`, "ip", "link", "show", "eth0"),
        new RegExp(`mtu ${bytes} `),
      );
      await transferLarge(network);
    }
    const [network] = JSON.parse(await cli.ok("network", "inspect", "small")) as [
      { IPAM: { Config: object[] } },
    ];
    assert.deepEqual(network.IPAM.Config, [
      {
        Subnet: "10.77.0.0/24",
        IPRange: "10.77.0.64/26",
        Gateway: "10.77.0.65",
        AuxiliaryAddresses: { host: "10.77.0.66" },
      },
    ]);
    const address = ["inspect", "-f", "{{.NetworkSettings.Networks.small.IPAddress}}"];
    assert.equal(await on("node2").ok(...address, "server-small"), "10.77.0.64");
    assert.equal(await cli.ok(...address, "client-small"), "10.77.0.67");
    for (const name of ["small", "large", "sealed"]) await removePair(name);
    for (const [words, error] of [
      [["--subnet", "10.78.0.1/24"], /it should be 10\.78\.0\.0\/24/],
      [["--subnet", "10.0.0.0/16"], /Pool overlaps with other one/],
      [["--opt", "com.docker.network.driver.mtu=big"], /use a number from 68/],
    ] as const)
      assert.match((await cli.fails(...create, ...words, "refused")).stderr, error);
  });

  it("are pruned unless a service or a container uses them [long]", async () => {
    const run = (line: string, node = "node1") => on(node).ok(...line.split(" "));
    for (const name of ["unused", "served", "attached"])
      await run(`network create -d overlay --attachable --label prune ${name}`);
    await run("network create -d overlay unlabelled");
    await run("service create -d --name idle --replicas 0 --network served whoami");
    await run("run -d --name user --network attached whoami", "node2");
    assert.equal(await run("network prune -f --filter label=prune", "node2"), "");
    assert.equal(await run("network prune -f --filter until=1h"), "");
    assert.equal(await run("network prune -f --filter label=prune"), "Deleted Networks:\nunused");
    await run("service rm idle");
    await run("rm -f user", "node2");
    await until("only the ingress network is left", async () => {
      await run("network prune -f");
      return (await run("network ls -f driver=overlay --format {{.Name}}")) === "ingress";
    });
  });

  it("get their gateway bridge again after its removal, and their ports are refused to containers [long]", async () => {
    const run = (line: string) => on("node1").ok(...line.split(" "));
    await until("it is removed", () => run("network rm creel_gwbridge"));
    await run("service create -q --name front -p 8087:8080 --constraint node.hostname==node1 whoami");
    await until("it answers", () => requestWhoami(fixture.lab.node("node1").address, 8087));
    const { stderr } = await on("node1").fails(..."run --rm -p 8087:80 busybox true".split(" "));
    assert.match(stderr, /port is already allocated: a service of the cluster publishes it/);
    await run("service rm front");
  });

  it("are replaced on a node that has missed their removal [long]", async () => {
    const run = (line: string) => on("node1").ok(...line.split(" "));
    const deploy = async () => {
      await run("network create -d overlay again");
      await run("service create -d --name again --network again --constraint node.hostname==node2 whoami");
    };
    const runs = () =>
      until(
        "the task runs",
        async () => (await run("service ls -f name=again --format {{.Replicas}}")) === "1/1",
      );
    await deploy();
    await runs();
    await fixture.lab.kill("node2");
    await run("service rm again");
    await run("network rm again");
    await deploy();
    await fixture.lab.restart("node2");
    await runs();
    await run("service rm again");
  });

  it("stay encrypted and connected when the engine and the whole node restart [long]", async () => {
    await on("node1").ok(
      "network",
      "create",
      "-d",
      "overlay",
      "--attachable",
      "--opt",
      "encrypted",
      "restarted",
    );
    await runPair("restarted");
    await killProgram(fixture.lab, "node1", "engine");
    await transferLarge("restarted");
    // only on kernels without WireGuard
    const encrypting = hostProcesses(fixture.lab, "node1").filter(({ command }) =>
      command.startsWith("creel-tunnel"),
    );
    for (const { inside } of encrypting) killNow(fixture.lab, "node1", inside);
    await answers("restarted");
    await transferLarge("restarted");
    await fixture.lab.kill("node2");
    await fixture.lab.restart("node2");
    await nodeState(fixture.lab, "node1", "node2", "ready");
    await on("node2").ok("start", "server-restarted");
    await answers("restarted");
    await transferLarge("restarted");
    await removePair("restarted");
  });
});
