import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../../src/clients/cli.ts";
import { Ledger } from "../../src/database/ledger.ts";
import { leader, nodeState, nodesBy, note, processIds, seconds } from "../../src/faults/faults.ts";
import {
  changeAddress,
  cutOff,
  dropPackets,
  fillDisk,
  flapping,
  giveOwnDisk,
  type Repair,
  suspend,
} from "../../src/faults/partial-faults.ts";
import { nodesReady } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { recordTime, withGoal } from "../../src/timings.ts";
import { DEADLINE_MS, eventually, until } from "../../src/wait.ts";

/** A fault must be reported within this time. */
const PROMISED_MS = 60_000;
/** The worker, or follower, with the database and a running job. */
const HOME = "node3";
/** The node with a separate disk. */
const SMALL = "node2";
const ALL = ["node1", "node2", HOME];

interface Alert {
  State: string;
  Summary: string;
  Causes: string[];
}

interface Row {
  name: string;
  managers: 1 | 3;
  begin(lab: Lab, leading: string): Repair;
  /** The fault lasts this long, and until its alert has begun. By default, it lasts until the alert is delivered. */
  ms?: number;
  /** The summary and the causes of the only alert. */
  alert: RegExp;
  /** Replicas that could run elsewhere must keep running too. */
  keepsAll?: true;
  /** The client commits rows while the fault lasts. */
  isServed?: true;
}

const from = (lab: Lab, node: string) => `ip saddr ${lab.node(node).address}`;
const OVERLAY_CLOSED =
  /^node3 is only partly reachable\ncontainers on node3 and on node1, node2 .*open 4789\/udp/;

const ROWS: Row[] = [
  {
    name: "the only manager is off the network for 25 s",
    managers: 1,
    begin: (lab) => cutOff(lab, "node1"),
    ms: 25_000,
    alert: /^node1, the leader, has lost contact with most nodes\n.*firewall of node1 first/,
    keepsAll: true,
  },
  {
    name: "a firewall closes 4789/udp and 2387 on the database's node",
    managers: 1,
    begin: (lab) => dropPackets(lab, HOME, "udp dport 4789", "tcp dport 2387"),
    alert: new RegExp(`${OVERLAY_CLOSED.source}.*\n.*routes to node3: open 2387/tcp`),
    keepsAll: true,
  },
  {
    name: "4789/udp is closed every other five seconds",
    managers: 1,
    begin: (lab) => flapping(() => dropPackets(lab, HOME, "udp dport 4789"), 5_000),
    alert: OVERLAY_CLOSED,
    keepsAll: true,
  },
  {
    name: "a firewall closes 4790/udp on the database's node",
    managers: 1,
    begin: (lab) => dropPackets(lab, HOME, "udp dport 4790"),
    alert: /^node3 is only partly reachable\n.*on encrypted networks: open 4790\/udp/,
    keepsAll: true,
    isServed: true,
  },
  {
    name: "large packets do not reach the database's node",
    managers: 1,
    begin: (lab) => dropPackets(lab, HOME, "udp dport 4789 meta length > 1300"),
    alert: /^node3 is only partly reachable\nlarge packets are lost/,
    keepsAll: true,
  },
  {
    name: "a firewall closes 2377 on a worker",
    managers: 1,
    begin: (lab) => dropPackets(lab, HOME, "tcp dport 2377"),
    alert: /^node3 is only partly reachable\nnode1, node2 cannot connect to node3: open 2377\/tcp/,
    keepsAll: true,
    isServed: true,
  },
  {
    name: "the database's node is off the network",
    managers: 1,
    begin: (lab) => cutOff(lab, HOME),
    alert: /^node3 is down\n[\s\S]*affected: ledger_db/,
  },
  {
    name: "packets from the database's node do not reach the only manager",
    managers: 1,
    begin: (lab) => dropPackets(lab, "node1", from(lab, HOME)),
    alert: /^node3 is down\n[\s\S]*node3 is running, because node2 can connect to it/,
  },
  {
    name: "the daemon of the database's node hangs",
    managers: 1,
    begin: (lab) => suspend(lab, HOME, "creeld"),
    alert: /^node3 is down\n/,
  },
  {
    name: "the engine of the database's node hangs",
    managers: 1,
    begin: (lab) => suspend(lab, HOME, "engine"),
    alert: /^node3 is (down|only partly reachable)\n[\s\S]*its creel-engine is not responding/,
  },
  {
    name: "the only manager gets another address than the one that it was given",
    managers: 1,
    begin: (lab) => changeAddress(lab, "node1"),
    alert: /^node1 no longer has its address [\s\S]*creel node set-address/,
  },
  {
    name: "the database's node gets another address than the one that it was given",
    managers: 1,
    begin: (lab) => changeAddress(lab, HOME),
    alert: /^node3 no longer has its address [\s\S]*creel node set-address/,
  },
  {
    name: "the disk of a worker is full",
    managers: 1,
    begin: (lab) => fillDisk(lab, SMALL),
    alert: /^the disk of node2 is nearly full\n/,
    keepsAll: true,
    isServed: true,
  },
  {
    name: "a firewall closes 2377 on a follower",
    managers: 3,
    begin: (lab, leading) => dropPackets(lab, leading === HOME ? "node1" : HOME, "tcp dport 2377"),
    alert: /^node\d is only partly reachable\n.*: open 2377\/tcp there/,
    keepsAll: true,
    isServed: true,
  },
  {
    name: "the link between the leader and a follower is broken",
    managers: 3,
    begin(lab, leading) {
      const follower = leading === HOME ? "node1" : HOME;
      const repairs = [
        dropPackets(lab, leading, from(lab, follower)),
        dropPackets(lab, follower, from(lab, leading)),
      ];
      return async () => {
        for (const repair of repairs) await repair();
      };
    },
    alert: /^node\d is only partly reachable\n[\s\S]*node\d cannot connect to node\d/,
  },
];

describe("faults that leave the machines running, under a database and its client", () => {
  let unmount = () => {};
  // before the lab's folder is removed
  after(() => unmount());
  const fixture = useLab({ nodes: 3, managers: 1 });
  let ledger: Ledger;
  let hooks: Webhooks;
  const cli = (node = "node1") => creel(fixture.lab, node);
  const list = () =>
    fixture.lab.rest("node1").get<{ Receivers: { Name: string }[]; Firing: Alert[] }>("/creel/alerts");
  const allIsWell = () =>
    until("all is well", async () => (await cli().run(["status"])).code === 0, 120_000, 1_000);

  /** The processes of the containers whose names match, on all nodes. */
  async function processes(name: RegExp): Promise<[string, number][]> {
    const all = await Promise.all(ALL.map((node) => processIds(fixture.lab, node)));
    return all.flatMap((ofNode) => [...ofNode]).filter(([container]) => name.test(container));
  }

  /** A message may come twice, with the same id, if a leader is lost just after sending it. */
  function alertsAt(path: string): Alert[] {
    const messages = hooks
      .accepted(path)
      .map(({ body }): { ID: string; Alerts: Alert[] } => JSON.parse(body));
    return [...new Map(messages.map(({ ID, Alerts }) => [ID, Alerts])).values()]
      .flat()
      .filter(({ State }) => State === "firing");
  }

  async function setManagers(count: 1 | 3): Promise<void> {
    const { lab } = fixture;
    if (((await nodesBy(lab, "node1")).get(HOME)?.Spec.Role === "manager") === (count === 3)) return;
    await cli().ok("node", count === 3 ? "promote" : "demote", "node2", HOME);
    await nodesReady(lab);
  }

  before(async () => {
    const { lab } = fixture;
    const availability = async (value: string) => {
      for (const node of ["node1", "node2"]) await cli().ok("node", "update", "--availability", value, node);
    };
    unmount = await giveOwnDisk(lab, SMALL, 600);
    await availability("pause");
    ledger = await Ledger.start(lab);
    await cli().ok("swarm", "update", "--dispatcher-heartbeat", "5s", "--spread-after", "never");
    await ledger.verify();
    await availability("active");
    await cli().ok(
      "service",
      "update",
      "-q",
      "--label-add",
      "creel.http.hosts=ledger.example",
      "--label-add",
      "creel.http.port=80",
      "ledger_web",
    );
    await cli().ok("service", "scale", "ledger_web=3", "ledger_app=3");
    const sleeps = ["--stop-signal", "KILL", "programs:1", "busybox", "sleep", "10000"];
    const pinned = ["--constraint", `node.hostname==${HOME}`];
    await cli().ok(
      "service",
      "create",
      "-d",
      "--name",
      "job",
      "--mode",
      "replicated-job",
      ...pinned,
      ...sleeps,
    );
    await cli().ok("network", "create", "-d", "overlay", "--opt", "encrypted", "private");
    await cli().ok(
      "service",
      "create",
      "-q",
      "--name",
      "agent",
      "--mode",
      "global",
      "--network",
      "private",
      ...sleeps,
    );
    await until("the job runs", async () => (await processes(/^\/job\./)).length === 1);
    assert.equal(ledger.home, HOME);
    hooks = await Webhooks.start(lab);
  });
  after(async () => {
    hooks?.stop();
    await ledger?.client.stop();
  });
  afterEach(async () => {
    for (const { Name } of (await until("the receivers", list)).Receivers)
      await cli().ok("alert", "rm", Name);
    await until("the alerts are forgotten", async () => (await list()).Firing.length === 0);
  });

  for (const [index, { name, managers, begin, ms, alert, keepsAll, isServed }] of ROWS.entries()) {
    it(name, async () => {
      const { lab } = fixture;
      const path = `/row${index}`;
      await setManagers(managers);
      await allIsWell();
      await cli().ok("alert", "add", "--name", "ops", hooks.url(path));
      const kept = keepsAll ? /./ : /^\/(ledger_db|job|agent)\./;
      const before = await processes(kept);
      const leading = (await leader(lab, "node1")) ?? "";
      const via = managers === 1 ? "node1" : "node2";
      const summary = new RegExp(alert.source.slice(1).split("\\n")[0] ?? "");

      const begun = performance.now();
      const left = (limit: number) => Math.max(0, begun + limit - performance.now());
      const alerted = async (condition: () => Promise<boolean>) => {
        await until("an alert", condition);
        recordTime("a partial fault raises an alert", performance.now() - begun, PROMISED_MS);
      };
      const repair = begin(lab, leading);
      try {
        const namesIt = async () => {
          const { code, stdout } = await cli(via).run(["status"]);
          assert.match(stdout, summary);
          assert.equal(code, 1);
        };
        await withGoal("status names a partial fault", PROMISED_MS, () =>
          eventually("creel status names the fault", namesIt, DEADLINE_MS, 1_000),
        );
        note(`known after ${seconds(performance.now() - begun)}`);
        if (ms) {
          await alerted(async () => (await list()).Firing.length > 0);
          await delay(left(ms));
        } else await alerted(async () => alertsAt(path).length > 0);
        const committed = ledger.client.committed.length;
        if (isServed)
          await until("rows are committed", async () => ledger.client.committed.length > committed + 3);
        // leave time for alerts about secondary effects, which must not fire
        if (!ms) await delay(left(75_000));
      } finally {
        await repair();
      }

      await nodesReady(lab);
      await ledger.verify();
      await until("an alert", async () => alertsAt(path).length > 0);
      await allIsWell();
      const texts = alertsAt(path).map(({ Summary, Causes }) => [Summary, ...Causes].join("\n"));
      // A node that is partly reachable gets a second alert when it goes down.
      const hasEscalated =
        /is only partly reachable\n/.test(texts[0] ?? "") && / is down\n/.test(texts[1] ?? "");
      assert.equal(texts.length, hasEscalated ? 2 : 1, texts.join("\n\n"));
      for (const text of texts) assert.match(text, alert);
      assert.deepEqual(await processes(kept), before, "tasks were stopped that could have gone on");
    });
  }

  it("replicas that a reboot has gathered spread again, unless that is turned off", async () => {
    const { lab } = fixture;
    await setManagers(1);
    await cli().ok(
      "service",
      "create",
      "-q",
      "--name",
      "many",
      "--replicas",
      "6",
      "--init",
      "programs:1",
      "busybox",
      "sleep",
      "10000",
    );
    const onNode2 = async () =>
      [...(await processIds(lab, "node2")).keys()].filter((name) => name.startsWith("/many.")).length;
    assert.equal(await onNode2(), 2);
    const database = await processes(/^\/ledger_db\./);
    await lab.kill("node2");
    await nodeState(lab, "node1", "node2", "down");
    await lab.restart("node2");
    await allIsWell();
    assert.equal(await onNode2(), 0);
    assert.match((await cli().fails("swarm", "update", "--spread-after", "5ms")).stderr, /at least 1s/);
    await cli().ok("swarm", "update", "--spread-after", "3s");
    await until("two replicas are back", async () => (await onNode2()) === 2, 120_000, 1_000);
    assert.deepEqual(await processes(/^\/ledger_db\./), database);
    await cli().ok("swarm", "update", "--spread-after", "never");
    await cli().ok("service", "rm", "many");
    await ledger.verify();
  });
});
