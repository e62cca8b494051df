import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { setTimeout as delay } from "node:timers/promises";
import { docker } from "../../src/clients/cli.ts";
import { steadyTraffic } from "../../src/clients/steady-traffic.ts";
import { note, processIds, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { activateNodes } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const PORT = 8080;
const LOAD = { rate: 60, standing: 12, slowMs: 500, timeoutMs: 20_000 };
const DATAGRAM_MS = 50;

/** What one UDP flow has seen. */
interface FlowReport {
  sent: number;
  lost: number;
  /** How often the flow moved to another task. */
  moves: number;
}

/** Sends datagrams from one port until the returned function is called. */
function udpFlow(address: string): () => Promise<FlowReport> {
  const socket = createSocket("udp4");
  const report: FlowReport = { sent: 0, lost: 0, moves: 0 };
  let last: string | undefined;
  socket.on("message", (answer) => {
    report.lost--;
    if (last !== undefined && last !== String(answer)) report.moves++;
    last = String(answer);
  });
  const timer = setInterval(() => {
    report.sent++;
    report.lost++;
    socket.send("?", PORT, address);
  }, DATAGRAM_MS);
  return async () => {
    clearInterval(timer);
    await delay(1_000);
    socket.close();
    return report;
  };
}

describe("load balancing on three nodes", () => {
  const fixture = useLab({ nodes: 3, managers: 1 });
  const run = (line: string): Promise<string> => docker(fixture.lab, "node1").ok(...line.split(" "));
  const published = (): string[] => fixture.lab.nodes.map(({ address }) => `${address}:${PORT}`);

  /** Waits until `replicas` tasks run, and the containers of the others have exited. */
  const settled = (replicas: number): Promise<unknown> =>
    until(`${replicas} replicas`, async () => {
      const { lab } = fixture;
      const lists = await Promise.all(
        lab.nodes.map(({ name }) => docker(lab, name).ok("ps", "-qf", "name=web.")),
      );
      const containers = lists.join("\n").split("\n").filter(Boolean);
      return containers.length === replicas && (await runningTasks(lab, "node1", "web")).length === replicas;
    });

  async function create(options: string): Promise<void> {
    const ports = `-p ${PORT}:8080 -p ${PORT}:8080/udp`;
    await run(`service create -q --name web --network app ${ports} --update-monitor 1s ${options} whoami`);
  }

  /** Runs `change` under TCP and UDP traffic to the published port of each node, and optionally to the virtual IP. */
  async function assertNoLoss(change: () => Promise<void>, withVirtualIp: boolean): Promise<void> {
    const { lab } = fixture;
    const clients = [steadyTraffic({ ...LOAD, targets: published() })];
    if (withVirtualIp) {
      const network = await run("network inspect -f {{.Id}} app");
      const all: { NetworkID: string; Addr: string }[] = JSON.parse(await run("service inspect web"))[0]
        .Endpoint.VirtualIPs;
      const vip = all.find(({ NetworkID }) => NetworkID === network)?.Addr.split("/")[0];
      const [, pid] =
        [...(await processIds(lab, "node2"))].find(([name]) => name.startsWith("/client.")) ?? assert.fail();
      const inside = lab.command("node2", ["nsenter", "-t", String(pid), "-n"]);
      clients.push(steadyTraffic({ ...LOAD, targets: [`${vip}:${PORT}`] }, inside));
    }
    const flows = lab.nodes.map(({ address }) => udpFlow(address));
    const stop = () =>
      Promise.all([Promise.all(clients.map((end) => end())), Promise.all(flows.map((end) => end()))]);
    await delay(2_000);
    await change().catch(async (error: unknown) => {
      await stop();
      throw error;
    });
    const [requests, datagrams] = await stop();
    note(`requests: ${requests.map(({ total }) => total).join(" + ")}; UDP: ${JSON.stringify(datagrams)}`);
    assert.deepEqual(
      requests.flatMap(({ failures }) => failures),
      [],
    );
    // the response in flight is lost when a flow moves
    for (const { lost, moves } of datagrams) assert.ok(moves > 0 && lost <= moves, JSON.stringify(datagrams));
  }

  before(async () => {
    await loadTestImages(fixture.lab);
    await run("network create -d overlay app");
    await run(
      "service create -q --name client --network app --mode global --stop-grace-period 0s busybox sleep 10000",
    );
  });
  afterEach(async () => {
    await activateNodes(fixture.lab);
    await run("service rm web");
    await until("its containers are gone", async () => {
      const lists = await Promise.all(
        fixture.lab.nodes.map(({ name }) => docker(fixture.lab, name).ok("ps", "-aqf", "name=web.")),
      );
      return lists.join("") === "";
    });
  });

  for (const method of ["round-robin", "sticky", "local"])
    it(`${method} loses no request in updates, a scale-down and a drain`, async () => {
      await create(`--replicas 5 --label creel.balance=${method}`);
      await assertNoLoss(async () => {
        for (const order of ["stop-first", "start-first"])
          await run(`service update -q --update-order ${order} --env-add ORDER=${order} web`);
        await run("service scale web=3");
        await settled(3);
        await run("node update --availability drain node3");
        await until("node3 is empty", async () => (await docker(fixture.lab, "node3").ok("ps", "-q")) === "");
        await settled(3);
      }, true);
    });

  it("loses no request while an update changes the target port", async () => {
    await create("--replicas 3");
    const ports = ["tcp", "udp"].map(
      (protocol) => `--publish-rm target=8080,protocol=${protocol} --publish-add ${PORT}:9090/${protocol}`,
    );
    await assertNoLoss(async () => {
      await run(`service update -q --update-delay 1s --env-add PORT=9090 ${ports.join(" ")} web`);
      await settled(3);
    }, false);
  });
});
