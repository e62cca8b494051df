import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { requestWhoami } from "../../../tools/src/demo/requests.ts";
import { whoamiImage } from "../../../tools/src/image.ts";
import { docker } from "../../src/clients/cli.ts";
import { ids, nodesBy, note, runningTasks, seconds, timed } from "../../src/faults/faults.ts";
import { dropPackets, type Repair, slowLink } from "../../src/faults/partial-faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const MANAGER = "node3";
const WORKER = "node4";
const ROUND_TRIP_MS = 150;
const KBIT = 4_000;
/** The entries that the leader keeps before a snapshot. */
const LOG_TAIL = 1_000;
/** The messages that the leader sends without an answer. TCP may still deliver them after an outage. */
const IN_FLIGHT = 256;
const PORT = 8080;
const LIMIT_MS = 300_000;

describe("a manager and a worker behind 150 ms and 4 Mbit/s", function () {
  this.timeout(2 * LIMIT_MS);
  const repairs: Repair[] = [];
  after(() => Promise.all(repairs.map((repair) => repair())));
  const fixture = useLab({ nodes: 4, join: false });
  const log = (node: string) => readFileSync(join(fixture.lab.dir, node, "creeld.log"), "utf8");
  const count = (text: string, message: string) => text.split(message).length - 1;
  const running = () => runningTasks(fixture.lab, "node1", "web");

  async function run(line: string, node = "node1"): Promise<string> {
    let output = "";
    const took = await timed(async () => {
      const { code, stdout, stderr } = await docker(fixture.lab, node).run(line.split(" "), {
        timeout: LIMIT_MS,
      });
      assert.equal(code, 0, `docker ${line}: ${stdout}${stderr}`);
      output = stdout.trim();
    });
    if (took > 3_000) note(`${node}: docker ${line.split(" ", 2).join(" ")}: ${seconds(took)}`);
    return output;
  }

  /** Creates five configs of 1 MB, and returns their names. */
  async function createConfigs(prefix: string): Promise<string[]> {
    const names = Array.from({ length: 5 }, (_, index) => `${prefix}${index}`);
    for (const name of names) {
      writeFileSync(join(fixture.lab.dir, name), randomBytes(1_000_000));
      await run(`config create ${name} ${join(fixture.lab.dir, name)}`);
    }
    return names;
  }

  async function joinAs(role: string, node: string): Promise<void> {
    const token = await run(`swarm join-token -q ${role}`);
    await run(`swarm join --token ${token} ${fixture.lab.node("node1").address}:2377`, node);
  }

  /** On a busy machine, the leader may change. That alone may give the worker another session. */
  function assertUndisturbed(): void {
    const managers = ["node1", "node2", MANAGER].map(log).join("");
    assert.equal(count(managers, '"node is down"'), 0);
    const sessions = count(log(WORKER), "session with the leader established");
    assert.ok(sessions >= 1 && sessions <= count(managers, "became the leader"), log(WORKER));
  }

  let configs: string[];
  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    for (const node of [MANAGER, WORKER]) repairs.push(await slowLink(lab, node, ROUND_TRIP_MS, KBIT));
    await run(`swarm init --advertise-addr ${lab.node("node1").address}`);
    await lab.rest("node1").post("/images/load", await whoamiImage());
    configs = await createConfigs("first");
  });

  it("join a cluster whose state has large configs", async () => {
    await joinAs("manager", "node2");
    await joinAs("manager", MANAGER);
    await joinAs("worker", WORKER);
    const allReady = async () =>
      [...(await nodesBy(fixture.lab, "node1")).values()].filter(({ Status }) => Status.State === "ready")
        .length === 4;
    await until("four ready nodes", allReady, LIMIT_MS);
    assert.equal((await run("config ls -q", MANAGER)).split("\n").length, 5);
    assertUndisturbed();
  });

  it("run a service with these configs, and an image that only another node has", async () => {
    const mounts = configs.map((name) => `--config=${name}`).join(" ");
    await run(`service create -q --name web --replicas 4 -p ${PORT}:8080 ${mounts} whoami`, MANAGER);
    await run("service scale web=8", MANAGER);
    const tasks = await running();
    assert.deepEqual([tasks.length, new Set(tasks.map(({ NodeID }) => NodeID)).size], [8, 4]);
    const ms = await timed(() => requestWhoami(fixture.lab.node(WORKER).address, PORT, 20_000));
    assert.ok(ms >= 2 * ROUND_TRIP_MS, `the link is not slow: ${ms} ms`);
    assertUndisturbed();
  });

  it("update it to other configs", async () => {
    const old = ids(await running());
    const added = (await createConfigs("second")).map((name) => `--config-add=${name}`);
    const removed = configs.map((name) => `--config-rm=${name}`);
    const flags = ["--update-order=start-first", "--update-parallelism=4", ...removed, ...added].join(" ");
    await run(`service update -q ${flags} web`, MANAGER);
    assert.equal((await running()).filter(({ ID }) => !old.includes(ID)).length, 8);
    assertUndisturbed();
  });

  it("catch up by a Raft snapshot", async () => {
    const { lab } = fixture;
    const snapshots = () => count(log(MANAGER), "loaded the state from a Raft snapshot");
    const rest = lab.rest("node1");
    // only Raft's messages are lost, since the node opens its session itself
    const repair = dropPackets(lab, MANAGER, "tcp dport 2377");
    for (let n = 0; n < LOG_TAIL + IN_FLIGHT + 50; n++)
      await rest.post("/configs/create", { Name: `small${n}`, Data: "eA==" });
    await rest.post("/configs/create", { Name: "last", Data: "eA==" });
    const files = () =>
      readdirSync(join(lab.dir, "node1/data/swarm/manager/raft")).filter((name) =>
        name.endsWith(".snapshot"),
      );
    const earlier = files();
    await run(`swarm update --snapshot-interval ${LOG_TAIL}`);
    await until("the leader's snapshot", async () => files().some((name) => !earlier.includes(name)));
    // committed after the log is compacted
    await run("swarm update --task-history-limit 4");
    const before = snapshots();
    await repair();
    const hasCaughtUp = async () =>
      (await docker(lab, MANAGER).run(["config", "inspect", "last"])).code === 0;
    note(`caught up after ${seconds(await timed(() => until("the last config", hasCaughtUp, LIMIT_MS)))}`);
    assert.ok(snapshots() > before, "it caught up from the log");
    await run("service scale web=12", MANAGER);
    assertUndisturbed();
  });
});
