import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { leaveCluster, nodesReady, replicasAnswer } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { eventually, until } from "../../src/wait.ts";

const STATE_FILE = "swarm/state.json";

describe("a node whose machine gets another address", () => {
  const fixture = useLab({ nodes: 2, managers: 1, join: false });
  const run = (line: string, node = "node1") => creel(fixture.lab, node).ok(...line.split(" "));
  const addressOf = (node: string) => fixture.lab.node(node).address;
  let lastByte = 100;

  function nextAddress(lab: Lab, node: string): string {
    lab.node(node).address = addressOf(node).replace(/\d+$/, String(++lastByte));
    return addressOf(node);
  }
  async function boot(node: string): Promise<void> {
    await fixture.lab.kill(node);
    nextAddress(fixture.lab, node);
    await fixture.lab.restart(node);
  }
  /** Changes the node's address, as a new DHCP lease does. */
  function renumber(node: string): void {
    const [before, after] = [addressOf(node), nextAddress(fixture.lab, node)];
    const script = `ip address del ${before}/24 dev eth0; ip address add ${after}/24 dev eth0
      ip route replace default via ${after.replace(/\d+$/, "1")}`;
    assert.equal(fixture.lab.exec(node, ["sh", "-ec", script]).code, 0);
  }
  const statusIs = (code: number, pattern: RegExp) =>
    eventually(
      `status shows ${pattern}`,
      async () => {
        const result = await creel(fixture.lab).run(["status"]);
        assert.match(result.stdout + result.stderr, pattern);
        assert.equal(result.code, code);
      },
      90_000,
      1000,
    );
  async function allIsWell(): Promise<void> {
    await replicasAnswer(fixture.lab, 8080, 2);
    await statusIs(0, /^All is well: 2 nodes/);
    for (const { name, address } of fixture.lab.nodes)
      assert.equal(await run("info -f {{.Swarm.NodeAddr}}", name), address);
  }
  async function makeCluster(given: (node: string) => string): Promise<void> {
    await run(`swarm init${given("node1")}`);
    const token = await run("swarm join-token -q worker");
    await run(`swarm join --token ${token}${given("node2")} ${addressOf("node1")}`, "node2");
    await nodesReady(fixture.lab);
    await run("network create -d overlay --attachable --opt encrypted private");
    await run(
      "service create -q --name web --mode global --network private --restart-delay 1s -p 8080:8080 whoami",
    );
  }
  const isKnownAtItsAddress = (manager: string) =>
    until(
      `the cluster knows the address of ${manager}`,
      async () =>
        (await run(`node inspect -f {{.ManagerStatus.Addr}} ${manager}`)) === `${addressOf(manager)}:2377`,
    );
  async function promote(): Promise<void> {
    await run("node promote node2");
    await until("two managers", async () => /Reachable/.test(await run("node ls")));
  }

  before(() => loadTestImages(fixture.lab));

  describe("that Creel has chosen", () => {
    before(() => makeCluster(() => ""));
    after(() => leaveCluster(fixture.lab));

    it("follows it as a worker that runs, with its encrypted networks", async () => {
      renumber("node2");
      await allIsWell();
      const ask =
        "for i in 1 2 3 4 5 6 7 8; do timeout 2 wget -qO- http://web:8080/; done | grep ^hostname: | sort -u | wc -l";
      const inNetwork = "run --rm --init --network private busybox sh -c".split(" ");
      await until(
        "both tasks answer by their service's name",
        async () =>
          (await creel(fixture.lab, "node2").ok(
            ...inNetwork,
            ask.replace(/\b(timeout|grep|sort|wc)\b/g, "busybox $1"),
          )) === "2",
      );
    });

    it("follows it as the only manager after a boot, and tells its worker", async () => {
      await boot("node1");
      await allIsWell();
      await isKnownAtItsAddress("node1");
      assert.match(await run("swarm join-token worker"), new RegExp(` ${addressOf("node1")}:2377`));
    });

    it("follows it as one of several managers after a boot", async () => {
      await promote();
      await boot("node2");
      await allIsWell();
      await isKnownAtItsAddress("node2");
    });
  });

  describe("that a user has given", () => {
    before(() => makeCluster((node) => ` --advertise-addr ${addressOf(node)}`));
    const lost = (node: string) =>
      new RegExp(
        `${node} no longer has its address ${addressOf(node)}\\n.*\\n.*run on ${node}: creel node set-address eth0`,
      );

    it("is a problem with its command, which mends it; the only manager runs its tasks meanwhile", async () => {
      const problem = lost("node1");
      await boot("node1");
      await statusIs(1, problem);
      await until("its task", async () => (await run("ps -q")) !== "");
      assert.match((await creel(fixture.lab).fails("node", "set-address", "eth9")).stderr, /eth9/);
      assert.equal(await run("node set-address eth0"), `This node is connected at ${addressOf("node1")}.`);
      await allIsWell();
    });

    it("is a problem of a worker, too", async () => {
      const problem = lost("node2");
      await boot("node2");
      await statusIs(1, problem);
      await run(`node set-address ${addressOf("node2")}`, "node2");
      await allIsWell();
    });

    it("is mended by naming the manager, if both have changed at once", async () => {
      await fixture.lab.kill("node2");
      await boot("node1");
      await isKnownAtItsAddress("node1");
      await boot("node2");
      const { stderr } = await creel(fixture.lab, "node2").run([
        "node",
        "set-address",
        "--manager",
        addressOf("node1"),
      ]);
      assert.match(stderr, /^No interface has the address 10\./);
      await run("node set-address eth0", "node2");
      await allIsWell();
    });

    it("is followed by a node whose state does not say which addresses it held", async () => {
      const { lab } = fixture;
      await lab.kill("node2");
      const file = join(lab.dir, "node2/data", STATE_FILE);
      const state = JSON.parse(readFileSync(file, "utf8"));
      const { listen, advertise, dataPath } = state.addresses;
      writeFileSync(file, JSON.stringify({ ...state, addresses: { listen, advertise, dataPath } }));
      await lab.restart("node2");
      await until(
        "it has started",
        async () => (await run("info -f {{.Swarm.LocalNodeState}}", "node2")) === "active",
      );
      await boot("node2");
      await allIsWell();
    });
  });
});
