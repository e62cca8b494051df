import assert from "node:assert/strict";
import { requestWhoami } from "../../../tools/src/demo/requests.ts";
import { whoamiImage } from "../../../tools/src/image.ts";
import { shareProcessors, shrinkConntrack } from "../../../tools/src/lab/shares.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { steadyTraffic } from "../../src/clients/steady-traffic.ts";
import { ids, nodesBy, note, runningTasks, seconds, timed } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { eventually, until } from "../../src/wait.ts";

const NODES = Number(process.env.CREEL_TEST_NODES ?? 50);
const REPLICAS = 4 * NODES;
const LOST = Math.ceil(NODES / 10);
const PORT = 8080;
const LIMIT_MS = 300_000;
const CALM_LIMIT_MS = 90_000;
const POLL_MS = 1_000;

interface ClusterStatus {
  Healthy: boolean;
  Nodes: { Well: number; Total: number };
  Tasks: { Well: number };
  Problems: { Kind: string; Subject: { Name: string }; CausedBy?: string }[];
  Risks: { Kind: string }[];
}

// It takes 10 GB of memory.
describe(`a cluster of ${NODES} nodes with ${REPLICAS} replicas`, function () {
  this.timeout(2 * LIMIT_MS);
  const fixture = useLab({ nodes: NODES });

  async function run(line: string): Promise<void> {
    const took = await timed(async () => {
      const { code, stdout, stderr } = await docker(fixture.lab, "node1").run(line.split(" "), {
        timeout: LIMIT_MS,
      });
      assert.equal(code, 0, `docker ${line}: ${stdout}${stderr}`);
    });
    note(`docker ${line}: ${seconds(took)}`);
  }

  const status = () => fixture.lab.rest("node1").get<ClusterStatus>("/creel/status");
  const running = (service: string) => runningTasks(fixture.lab, "node1", service);

  let restoreConntrack = () => {};
  after(() => restoreConntrack());

  before(async () => {
    takeOffline(fixture.lab);
    restoreConntrack = shrinkConntrack();
    shareProcessors(fixture.lab, 3);
    await fixture.lab.rest("node1").post("/images/load", await whoamiImage());
    await run("network create -d overlay app");
    await run("service create -q --name agent --mode global --network app whoami");
    await run(`service create -q --name web --replicas ${REPLICAS} --network app -p ${PORT}:8080 whoami`);
  });

  it("runs an image of one node on all, and is well", async () => {
    assert.equal(new Set((await running("agent")).map(({ NodeID }) => NodeID)).size, NODES);
    const { Healthy, Nodes, Tasks, Problems, Risks } = await status();
    assert.ok(Healthy, JSON.stringify(Problems));
    assert.deepEqual([Nodes.Well, Tasks.Well], [NODES, NODES + REPLICAS]);
    assert.ok(!Risks.some(({ Kind }) => Kind === "full-network"));
  });

  it("loses no request in an update", async () => {
    const targets = fixture.lab.nodes.map(({ address }) => `${address}:${PORT}`);
    const old = ids(await running("web"));
    const stop = steadyTraffic({ targets, rate: 50, standing: 0, slowMs: 200, timeoutMs: 20_000 });
    const flags = `--force --update-order start-first --update-parallelism ${Math.ceil(REPLICAS / 5)}`;
    const updated = run(`service update -q ${flags} web`);
    await Promise.allSettled([updated]);
    const { total, failures } = await stop();
    await updated;
    note(`${total} requests`);
    assert.deepEqual(failures, []);
    assert.ok(total >= NODES, "every node was asked");
    assert.equal((await running("web")).filter(({ ID }) => !old.includes(ID)).length, REPLICAS);
  });

  it(`replaces the tasks of ${LOST} lost nodes, and says that exactly these are down`, async () => {
    const { lab } = fixture;
    const lost = lab.nodes.slice(-LOST).map(({ name }) => name);
    const nodes = await nodesBy(lab, "node1");
    const lostIds = lost.map((name) => nodes.get(name)?.ID);
    const isReplaced = async () =>
      (await running("web")).filter(({ NodeID }) => !lostIds.includes(NodeID)).length === REPLICAS;
    await Promise.all(lost.map((name) => lab.kill(name)));
    note(`replaced after ${seconds(await timed(() => until("new tasks", isReplaced, LIMIT_MS, POLL_MS)))}`);

    // The nodes share a few cores, so an engine can miss its probes while tasks start. That warning stays for 30 s.
    const namesLostNodes = async () => {
      const { Nodes, Tasks, Problems } = await status();
      assert.deepEqual(Nodes, { Well: NODES - LOST, Total: NODES });
      assert.equal(Tasks.Well, NODES - LOST + REPLICAS);
      const problems = Problems.filter(({ CausedBy }) => CausedBy === undefined);
      assert.deepEqual(
        problems.map(({ Kind, Subject }) => `${Kind} ${Subject.Name}`).sort(),
        lost.map((name) => `node-down ${name}`).sort(),
        JSON.stringify(Problems, undefined, 2),
      );
    };
    await eventually("the status", namesLostNodes, CALM_LIMIT_MS, POLL_MS);
    await creel(lab).fails("status");
    for (const { address } of lab.nodes.slice(0, -LOST)) await requestWhoami(address, PORT, 20_000);
  });
});
