import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { serversOn, shutDown } from "../../acceptance/machines.ts";
import { creel } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { Shop } from "../../src/database/continuous.ts";
import {
  createWriter,
  failoverReady,
  standbyRefreshed,
  writesOn,
} from "../../src/database/failover-writer.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { killNow, nodeState, pidOf, runningTasks } from "../../src/faults/faults.ts";
import { suspend } from "../../src/faults/partial-faults.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { startLab } from "../../src/lab/temporary-lab.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 400_000;

/** Kills creeld, and keeps the host's init from restarting it. */
function loseCreeld(lab: Lab, node: string): void {
  process.kill(lab.node(node).pid, "SIGSTOP");
  killNow(lab, node, pidOf(lab, node, "creeld"));
}

describe("automatic failover", function () {
  this.timeout(1_200_000);
  let lab: Lab;
  let remove: () => Promise<void>;
  let home: string;
  let other: string;
  const writers = () => serversOn(lab, "data", /while true/);
  const logOn = (node: string) => writesOn(lab, node);

  beforeEach(async () => {
    // separate disks, since a standby copy requires a share of the disk to be free
    ({ lab, remove } = await startLab({ nodes: 3, managers: 3, diskMegabytes: 2_000 }));
    await createWriter(lab);
    home = await until("the writer", async () => writers()[0]);
    other = home === "node1" ? "node2" : "node1";
  });
  afterEach(() => remove());

  it("stops the old writer while all of Creel's programs hang, and keeps its data", async () => {
    assert.match(
      await creel(lab).ok("plan", "failure", home),
      /service db: fails over.*data data: loses up to/s,
    );
    const programs = (["creeld", "watchdog", "engine", "leases"] as const)
      .map((each) => pidOf(lab, home, each))
      .join(" ");
    lab.exec(home, ["sh", "-c", `kill -STOP ${programs}`]);
    const next = await until(
      "the new writer",
      async () => writers().find((node) => node !== home),
      WAIT_MS,
      500,
    );
    assert.deepEqual(writers(), [next]);
    const old = logOn(home);
    assert.equal(logOn(next)[0], old[0]);

    lab.exec(home, ["sh", "-c", `kill -CONT ${programs}`]);
    await nodeState(lab, other, home, "ready", WAIT_MS);
    await failoverReady(lab, other);
    const { stdout } = await creel(lab, other).run(["status"]);
    const [, from = "", to = ""] =
      /failed over.*?writes from\s+(\S+)\s+to\s+(\S+)/s.exec(stdout) ?? assert.fail(stdout);
    const missing = old.filter((second) => !logOn(next).includes(second));
    assert.ok(
      missing.length > 0 &&
        missing.every((second) => second >= Date.parse(from) / 1000 - 5 && second <= Date.parse(to) / 1000),
      `${missing}: ${stdout}`,
    );

    await creel(lab, home).ok("container", "prune", "-f");
    await creel(lab, home).ok("volume", "prune", "-af");
    assert.deepEqual(logOn(home), old);
    assert.equal(await creel(lab, other).ok("failover", "ack"), "db");
  });

  it("keeps the writer without creeld and with a hung engine, until its disk turns read-only, and continues from the standby copy", async () => {
    const copied = logOn(home);
    await standbyRefreshed(lab, other);
    loseCreeld(lab, home);
    await delay(15_000);
    suspend(lab, home, "engine");
    await delay(55_000);
    assert.deepEqual(writers(), [home]);
    assert.match(await creel(lab, other).ok("failover", "ls"), /waiting.*still get traffic/s);

    lab.disk(home).turnReadOnly();
    const next = await until(
      "the new writer",
      async () => writers().find((node) => node !== home),
      WAIT_MS,
      500,
    );
    assert.deepEqual(writers(), [next]);

    const old = logOn(home);
    const isNew = (second: number): boolean => second > (old.at(-1) ?? 0);
    await until("new writes", async () => logOn(next).some(isNew));
    const restored = logOn(next).filter((second) => !isNew(second));
    assert.ok(
      restored.length >= copied.length,
      `${copied.length} writes were copied, but ${restored.length} restored`,
    );
    assert.deepEqual(restored, old.slice(0, restored.length));
  });

  it("runs one lease renewer across restarts of creeld, and none without a lease [long]", async () => {
    const renewers = () => lab.exec(home, ["pgrep", "-x", "creel-leases"]).stdout.split("\n").filter(Boolean);
    const before = renewers();
    assert.equal(before.length, 1);
    lab.exec(home, ["sh", "-c", `kill ${pidOf(lab, home, "creeld")}`]);
    await until(
      "another renewer",
      async () => renewers().length === 1 && renewers()[0] !== before[0],
      60_000,
    );
    await creel(lab, other).ok("service", "update", "-d", "--label-rm=creel.failover", "db");
    await until("no renewer", async () => renewers().length === 0, 30_000);
    await delay(45_000);
    assert.deepEqual(writers(), [home]);
  });

  it("keeps the writer, and restarts a creeld that hangs again while it starts [long]", async () => {
    const [before] = await runningTasks(lab, other);
    const next = (pid: number) =>
      until("another creeld", async () => ![0, pid].includes(pidOf(lab, home, "creeld")), WAIT_MS);
    // without an engine, the start takes long enough to be interrupted
    suspend(lab, home, "engine");
    const first = pidOf(lab, home, "creeld");
    killNow(lab, home, first);
    await next(first);
    await delay(4_000);
    const second = pidOf(lab, home, "creeld");
    lab.exec(home, ["kill", "-STOP", String(second)]);
    await next(second);
    await until(
      "the same task runs",
      async () => (await runningTasks(lab, other))[0]?.ID === before?.ID,
      WAIT_MS,
    );
    assert.deepEqual(writers(), [home]);
  });

  it("waits for a node that reboots in order for longer than a lease [long]", async () => {
    await shutDown(lab, home);
    await delay(70_000);
    assert.match(await creel(lab, other).ok("failover", "ls"), /waiting/);
    await lab.restart(home);
    assert.equal(await until("the writer", async () => writers()[0], WAIT_MS), home);
  });

  it("keeps its task while creeld is stopped for longer than a lease [long]", async () => {
    const [before] = await runningTasks(lab, other);
    // the host's init would restart creeld
    process.kill(lab.node(home).pid, "SIGSTOP");
    lab.exec(home, ["sh", "-c", `kill ${pidOf(lab, home, "creeld")}`]);
    await delay(70_000);
    process.kill(lab.node(home).pid, "SIGCONT");
    assert.deepEqual(writers(), [home]);
    await until(
      "the same task runs",
      async () => (await runningTasks(lab, other))[0]?.ID === before?.ID,
      WAIT_MS,
    );
  });
});

describe("automatic failover of PostgreSQL from its WAL [long]", function () {
  this.timeout(1_200_000);

  let lab: Lab;
  let remove: () => Promise<void>;
  let shop: Shop;

  /** Returns the database's node. */
  async function deploy(labels: Record<string, string>): Promise<string> {
    await shop.up({ labels: { "creel.backup.continuous": "postgres", ...labels } });
    await failoverReady(lab, "node1");
    const [{ Node: home }] = await lab.rest("node1").get<[{ Node: string }]>("/creel/failover");
    shop.via = home === "node1" ? "node2" : "node1";
    await shop.run("pgbench", "-i", "-q");
    return home;
  }
  const servers = () => serversOn(lab, "shop_data", /postgres/);

  beforeEach(async () => {
    ({ lab, remove } = await startLab({ nodes: 3, managers: 3 }));
    takeOffline(lab);
    shop = new Shop(lab);
    await Promise.all([loadEverywhere(lab, [await officialImage()]), new FolderRepository(lab).init()]);
  });
  afterEach(() => remove());

  const faults = {
    "is cut off": (home: string) => lab.cut(home),
    "loses creeld": (home: string) => loseCreeld(lab, home),
  };
  for (const [fault, cause] of Object.entries(faults))
    it(`loses no synchronous commit when its node ${fault}, and ends the connections to the old server`, async () => {
      const home = await deploy({ "creel.backup.synchronous": "true", "creel.failover": "1m" });
      await using cleanup = new AsyncDisposableStack();
      const stop = shop.keepBusy();
      cleanup.defer(stop);
      await shop.moreCommits(20);
      cause(home);
      await nodeState(lab, shop.via, home, "down", WAIT_MS);
      await until("another server", async () => servers().some((node) => node !== home), WAIT_MS, 500);
      await shop.moreCommits(20);
      await stop();
      assert.ok(!servers().includes(home));
      shop.assertRows(await shop.rows(), Date.now(), true);
    });

  it("keeps an asynchronous server and its lease without creeld, and fails over if the node then dies", async () => {
    const home = await deploy({ "creel.failover": "1h" });
    loseCreeld(lab, home);
    await delay(80_000);
    assert.deepEqual(servers(), [home]);
    await lab.kill(home);
    await until("another server", async () => servers().some((node) => node !== home), WAIT_MS, 500);
  });
});
