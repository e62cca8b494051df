import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { writeTree } from "../../tools/src/package/tree.ts";
import { docker } from "../src/clients/cli.ts";
import { steadyTraffic } from "../src/clients/steady-traffic.ts";
import { ids, nodeState, note, pidOf, processIds, runningTasks } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { recordWire } from "../src/inspect/wire.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";
import { install, PREVIOUS_RELEASE, PREVIOUS_VERSION, useRelease, VERSION } from "./releases.ts";

/** The worker first, the leader last. */
const ORDER = ["node4", "node3", "node2", "node1"];

describe("a cluster of the previous release", function () {
  const previous = useRelease(PREVIOUS_RELEASE);
  this.timeout(900_000);
  const current = mkdtempSync(join(tmpdir(), "ce-package-"));
  before("writes the package's files", () => writeTree(current));
  const fixture = useLab({ nodes: 4, managers: 3, installation: previous });
  after(() => rmSync(current, { recursive: true, force: true }));
  const run = (line: string, node = "node1") => docker(fixture.lab, node).ok(...line.split(" "));

  /** Each node starts a task of a new service, answers for it, and reaches `web` by its name. */
  async function assertNodesInteroperate(): Promise<void> {
    await run("service create -q --name probe --mode global --secret token -p 8081:8080 whoami");
    for (const [i, { name, address }] of fixture.lab.nodes.entries()) {
      await until(`${name} answers`, () => requestWhoami(address, 8081));
      for (const host of [`fd77::${i + 1}`, "::1"])
        await until(`${name} answers on ${host}`, async () =>
          /^hostname: /.test(shell(name, `curl -gsm3 http://[${host}]:8081/`)),
        );
      assert.match(await run("exec client wget -qO- http://web:8080/", name), /^hostname: /);
      assert.equal(await run("exec client cat /data/kept", name), name);
    }
    await run("service rm probe");
  }

  const shell = (node: string, line: string) => fixture.lab.exec(node, ["sh", "-ec", line]).stdout;

  async function useIpv6(): Promise<void> {
    for (const [i, { name }] of fixture.lab.nodes.entries())
      shell(
        name,
        `echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip address add fd77::${i + 1}/64 dev eth0 nodad`,
      );
    await docker(fixture.lab).run(["network", "rm", "ingress"], { input: "y\n" });
    await run("network create -d overlay --ingress --ipv6 --subnet fd78::/64 ingress");
  }

  before("runs services and containers", async () => {
    await loadTestImages(fixture.lab);
    await useIpv6();
    await docker(fixture.lab).run(["secret", "create", "token", "-"], { input: "open-sesame" });
    await run("network create -d overlay --attachable app");
    await run("service create -q --name web --replicas 4 --network app --secret token -p 8080:8080 whoami");
    await run("network create -d overlay --opt encrypted private");
    const onNode = (node: string) =>
      `service create -q --network private --constraint node.hostname==${node}`;
    await run(`${onNode("node3")} --name vault whoami`);
    await run(`${onNode("node4")} --name asker busybox sleep 10000`);
    for (const node of ORDER) {
      await run(
        `run -d --name client --hostname ${node} --network app -v data:/data busybox sleep 10000`,
        node,
      );
      await run("exec client busybox cp /etc/hostname /data/kept", node);
    }
  });

  /** Upgrades node by node under 100 requests a second. No request may fail, and no task may be replaced. */
  async function upgradeUnderLoad(): Promise<void> {
    const { lab } = fixture;
    const tasks = ids(await runningTasks(lab, "node1", "web"));
    const clients = lab.nodes.map(({ address }, i) =>
      steadyTraffic(
        {
          targets: [`${address}:8080`, `[fd77::${i + 1}]:8080`],
          rate: 25,
          standing: 5,
          slowMs: 1_000,
          timeoutMs: 15_000,
        },
        lab.command(lab.nodes.at(i - 1)!.name, []),
      ),
    );
    const stop = () => Promise.all(clients.map((end) => end()));
    try {
      for (const node of ORDER) {
        if (node === ORDER.at(-1)) await downgradeAndUpgrade("node3");
        await install(lab, node, current, "creeld");
        await assertNodesInteroperate();
      }
      await until("the network is encrypted", async () => !(await isInClear()));
      assert.deepEqual(ids(await runningTasks(lab, "node1", "web")), tasks);
      for (const node of ORDER) assert.doesNotMatch(shell(node, "ip -6 route"), /fd78/);
      await run("service update -q --force web");
    } catch (error) {
      await stop();
      throw error;
    }
    const reports = await stop();
    const total = reports.reduce((sum, report) => sum + report.total, 0);
    const failures = reports.flatMap((report) => report.failures);
    note(`${total} requests, ${failures.length} failed`);
    assert.deepEqual(failures, []);
  }

  /** Whether a request on the network with `--opt encrypted` can be read on the wire between two nodes. */
  async function isInClear(): Promise<boolean> {
    const task = await run("ps -q -f name=asker", "node4");
    const wire = await recordWire(fixture.lab, "node4", () =>
      run(`exec ${task} busybox timeout 10 wget -qO- http://vault:8080/env/PAYLOAD`, "node4"),
    );
    return wire.includes("PAYLOAD");
  }

  const clusterVersion = async () =>
    (await fixture.lab.rest("node2").get<{ ClusterVersion: string }>("/swarm")).ClusterVersion;

  async function downgradeAndUpgrade(node: string): Promise<void> {
    assert.equal(await clusterVersion(), PREVIOUS_VERSION);
    for (const installation of [previous, current]) {
      await install(fixture.lab, node, installation, "creeld");
      await assertNodesInteroperate();
    }
  }

  async function assertDowngradeIsRefused(node: string): Promise<void> {
    const { lab } = fixture;
    const before = await processIds(lab, node);
    lab.install(node, previous);
    lab.exec(node, ["kill", String(pidOf(lab, node, "creeld"))]);
    const log = () => readFileSync(join(lab.dir, node, "creeld.log"), "utf8");
    await until("the refusal", async () => /state.json was written by a newer version of Creel/.test(log()));
    lab.install(node, current);
    await lab.ready(node);
    await nodeState(lab, "node1", node, "ready");
    assert.equal((await processIds(lab, node)).get("/client"), before.get("/client"));
  }

  it("is upgraded under load without a failed request or lost data, and a node can go back until the last one is upgraded", async function () {
    this.timeout(1_800_000);
    await upgradeUnderLoad();
    assert.equal(await clusterVersion(), VERSION);
    for (const node of ["node4", "node3"]) await assertDowngradeIsRefused(node);
  });
});
